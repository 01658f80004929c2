name: k3s

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  k3s:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: amd64, program: k3s }
          - { runner: ubuntu-24.04-arm, arch: arm64, program: k3s-arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # The tests boot machines and mount disks.
    container:
      image: swift:6.3-bookworm
      options: --privileged --init --cgroupns host --shm-size 2g
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make curl ca-certificates
      - uses: actions/checkout@v4
      - name: Download the current release of k3s
        run: |
          curl --fail --location --output /tmp/k3s https://github.com/k3s-io/k3s/releases/latest/download/${{ matrix.program }}
          chmod +x /tmp/k3s
      - run: make release-candidate K3S=/tmp/k3s
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.arch }}
          path: .build/packages
          include-hidden-files: true
          retention-days: 7
