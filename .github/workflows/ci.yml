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
      # The tests need privileges and /dev to create mounts, loop devices and namespaces.
      options: --privileged --init --volume /dev:/dev --volume /tmp
    steps:
      - run: &prepare |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: tools/toolchain
      - run: .ci/run

  # These suites take too long for every commit, so they run only at night or when started by hand.
  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        suite: [full, kernels, search 180, asan, tsan, upgrade]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container: *debian
    steps:
      - run: *prepare
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - run: tools/toolchain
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
      - run: tools/toolchain
      - run: tools/release
      - uses: actions/upload-artifact@v4
        with:
          name: shoal
          path: build/release

  # When a version tag is pushed, publishes the packages as a GitHub release.
  release:
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: [test, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v4
      # The checkout has replaced the tag with one that lacks its message, so fetch it again.
      - name: Check that the tag has passed the checks of a release
        run: |
          git fetch --force origin "refs/tags/$TAG:refs/tags/$TAG"
          tools/test release --verify "$TAG"
      - uses: actions/download-artifact@v4
        with:
          name: shoal
          path: build/release
      - name: Write the notes and the checksums
        run: |
          version=$(tools/version --release)
          [ "$TAG" = "v$version" ] || { echo "The tag is $TAG, but CMakeLists.txt says $version." >&2; exit 1; }
          tools/release-notes "$version" "$GITHUB_SERVER_URL/$GH_REPO/blob/$TAG" >build/notes.md
          (cd build/release && sha256sum -- *) >build/SHA256SUMS
      # gh keeps the release a draft until all its files are uploaded, and deletes it if an upload fails.
      - name: Attach them and the packages to the release
        run: |
          gh release create "$TAG" --verify-tag --title "Shoal ${TAG#v}" --notes-file build/notes.md \
            build/release/* build/SHA256SUMS
