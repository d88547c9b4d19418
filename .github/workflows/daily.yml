name: daily

on:
  schedule:
    - cron: "17 18 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # .ci/release runs these too, but stops at its first failure.
  check:
    strategy:
      fail-fast: false
      matrix:
        script: [advisories, rustdoc]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/lib/prepare-container
      - run: .ci/trials/${{ matrix.script }}

  slow-trials:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    # The trials make namespaces, and mount overlays in /var/tmp, which must not itself be on an overlay.
    container:
      image: rust:1.100-bookworm
      options: --init --shm-size 2g --privileged --volume /var/tmp
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/lib/prepare-container
      - run: .ci/run
      - run: .ci/release
