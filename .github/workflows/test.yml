name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        tier: [test, lint, test-servers, test-system]
    # The tests boot machines and mount disks.
    container:
      image: swift:6.3-bookworm
      options: --privileged --init --cgroupns host --shm-size 2g
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make curl ca-certificates
      - uses: actions/checkout@v4
      - run: make lint-workflows
        if: matrix.tier == 'lint'
      - uses: actions/checkout@v4
        if: matrix.tier == 'test'
        with:
          repository: etcd-io/raft
          ref: v3.7.0
          path: .build/raft
      - name: Name the test files of etcd-io/raft
        if: matrix.tier == 'test'
        run: |
          for part in quorum confchange; do cp .build/raft/"$part"/testdata/*.txt ".build/raft/$part/"; done
          echo "RAFT_TESTDATA=$PWD/.build/raft" >>"$GITHUB_ENV"
      - run: .ci/run ${{ matrix.tier }}
