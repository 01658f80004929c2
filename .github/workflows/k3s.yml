name: k3s

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  k3s:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, program: k3s }
          - { runner: ubuntu-24.04-arm, program: k3s-arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # The tests boot machines and mount disks.
    container:
      image: swift:6.3-bookworm
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make curl ca-certificates
      - uses: actions/checkout@v4
      - name: Download the current release of k3s
        run: |
          curl --fail --location --output /tmp/k3s https://github.com/k3s-io/k3s/releases/latest/download/${{ matrix.program }}
          chmod +x /tmp/k3s
      - run: make test-k3s K3S=/tmp/k3s
