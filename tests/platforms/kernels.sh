#!/bin/bash
# Runs tests of the mount under the kernels of Debian's releases, which are unpacked in DIR: kernels.sh DIR [RELEASE...]
# The tests are those that tools/test full has built.
set -euo pipefail
. "$(dirname "$0")/system.sh"
work=$(realpath -m "$1")
shift
[ $# -gt 0 ] || set -- bullseye bookworm trixie
cd "$root"
[ -x build/bin/tests/mount_test ] || { echo "The tests are not built. Run tools/test full first." >&2; exit 1; }

# Those that depend most on the kernel, shortened for the emulator.
tests() {
	local failed=0
	uname -r
	export SHOAL_STEPS=2000 SHOAL_APPENDS=300
	GTEST_FILTER='-Dirs.*' build/bin/tests/mount_test --gtest_brief=1 --gtest_filter=Mount.BehavesAsPosixSays || failed=1
	for name in alike turns moved_directories file_ends; do
		"build/bin/tests/${name}_test" --gtest_brief=1 --gtest_filter='-*/NoEpoch:*/NoExpiry' || failed=1
	done
	build/bin/tests/coherence_test --gtest_brief=1 --gtest_filter='*Seen*/CachedNames:*Mapping*/CachedNames' || failed=1
	pytest-3 tests/cluster/mount/kernel_names.py || failed=1
	SHOAL_KERNEL_MODES=own pytest-3 tests/cluster/mount/kernel_modes.py || failed=1
	pytest-3 tests/cluster/mount/sync_and_unmount.py -k 'durable or crashed or nothing_unsynced or flush' || failed=1
	return $failed
}

mkdir -p "$work"
for release in "$@"; do
	[ -d "$work/$release" ] || mmdebstrap --quiet --variant extract --include linux-image-amd64 "$release" "$work/$release"
	tests/platforms/with_kernel "$work/$release" bash -c "$(declare -f tests); tests"
done
echo "the mount works under the kernels of: $*"
