name: release

on:
  push:
    tags: ["[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The cross build runs its compiler in a root of its own.
    container:
      image: swift:6.3-bookworm
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make curl ca-certificates
      - uses: actions/checkout@v4
      - run: make release
        env:
          TAG: ${{ github.ref_name }}
          # install.sh downloads from the release that the job "publish" creates.
          DOWNLOAD_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - uses: actions/upload-artifact@v4
        with:
          name: download
          path: .build/download
          include-hidden-files: true

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: download
      - run: gh release create "$TAG" --verify-tag --notes "CHANGELOG.md lists the changes." ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ github.ref_name }}
