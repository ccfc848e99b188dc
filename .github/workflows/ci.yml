name: CI
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: &debian
      image: debian:12
      options: --privileged --init --volume /dev:/dev --volume /tmp  # mounts, loop devices and namespaces
    steps:
      - run: &prepare |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: .ci/run

  # Too long for each commit.
  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        suite: [full, search 180, asan, tsan, upgrade]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container: *debian
    steps:
      - run: *prepare
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      # The sanitizers of g++ 12 crash when addresses have more random bits.
      - run: echo 28 >/proc/sys/vm/mmap_rnd_bits
      - uses: mamba-org/setup-micromamba@v2
      - run: tools/test ${{ matrix.suite }}

  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: *debian
    steps:
      - run: *prepare
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: tools/release
      - uses: actions/upload-artifact@v4
        with:
          name: shoal
          path: build/release
