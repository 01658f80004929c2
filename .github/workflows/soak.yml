name: soak

on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    # The tests mount disks and make namespaces.
    container:
      image: swift:6.3-bookworm
      options: --privileged --init --cgroupns host --shm-size 2g
    env:
      MARTLET_STRICT: "1"
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends make curl ca-certificates
      # The upgrade builds the previous release from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make soak SOAK_MINUTES=10
