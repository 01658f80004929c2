name: release

on:
  push:
    tags: ["[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  # Each architecture is built, and tested under k3s, on a runner of its own.
  build:
    uses: ./.github/workflows/k3s.yml

  collect:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      image: ${{ steps.image.outputs.name }}
    container:
      image: swift:6.3-bookworm
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make curl ca-certificates
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: packages-amd64
          path: .build/packages
      - uses: actions/download-artifact@v4
        with:
          name: packages-arm64
          path: .build-arm64/packages
      # A registry accepts only names in lower case.
      - id: image
        shell: bash
        run: echo "name=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
      - run: make site && packaging/collect-release .build/download amd64 arm64
        env:
          IMAGE: ${{ steps.image.outputs.name }}
          TAG: ${{ github.ref_name }}
          # install.sh downloads from the release that the job "publish" creates.
          DOWNLOAD_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - uses: actions/upload-artifact@v4
        with:
          name: download
          path: .build/download
          include-hidden-files: true

  publish:
    needs: [test, collect]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      IMAGE: ${{ needs.collect.outputs.image }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: download
          path: .build/download
      - run: scripts/dependencies skopeo
      - run: echo "$GH_TOKEN" | docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin
      - run: packaging/push-release .build/download "$IMAGE"
      - name: Create the release
        run: |
          gh release create "$TAG" --verify-tag --notes-file - .build/download/* <<NOTES
          CHANGELOG.md lists the changes.

          - Image: \`$IMAGE:${TAG#v}\`
          - Helm chart: \`oci://$IMAGE/charts/martlet\`
          NOTES

  site:
    needs: publish
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: download
      - run: mkdir site && tar --extract --strip-components 1 --directory site --file martlet-manual-*.tar.gz
      - uses: actions/upload-pages-artifact@v3
        with:
          path: site
      - id: pages
        uses: actions/deploy-pages@v4
