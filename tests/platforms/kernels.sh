#!/bin/bash
# Runs tests of the mount under the kernels of Debian's releases: kernels.sh DIR [5.10|6.1|6.12...]
# Run `tools/test full` first: it builds the tests, and runs mount_cases on 6.1 and 6.12, which this does not repeat.
# DIR is ignored.
set -euo pipefail
. "$(dirname "$0")/system.sh"
shift
[ $# -gt 0 ] || set -- 5.10 6.1 6.12
cd "$root"
[ -x build/bin/tests/mount_test ] || { echo "The tests are not built. Run tools/test full first." >&2; exit 1; }

# Runs the tests that depend most on the kernel, whose version is $1, with fewer steps because the emulator is slow.
tests() {
	local failed=0
	if [ "$1" != 6.1 ] && [ "$1" != 6.12 ]; then
		tests/platforms/mount_cases || failed=1
	fi
	tests/fault/mounts/check_mounts.py --no-standbys || failed=1
	export SHOAL_STEPS=2000 SHOAL_APPENDS=300
	GTEST_FILTER='-Dirs.*' build/bin/tests/mount_test --gtest_brief=1 --gtest_filter=Mount.BehavesAsPosixSays || failed=1
	for name in alike turns; do
		"build/bin/tests/${name}_test" --gtest_brief=1 --gtest_filter='-*/NoExpiry' || failed=1
	done
	build/bin/tests/coherence_test --gtest_brief=1 --gtest_filter='*Seen*/CachedNames:*Mapping*/CachedNames' || failed=1
	pytest-3 tests/cluster/mount/{kernel_names,moved_directories,working_directories}.py -k 'not NoExpiry' || failed=1
	SHOAL_KERNEL_MODES=own pytest-3 tests/cluster/mount/kernel_modes.py || failed=1
	pytest-3 tests/cluster/mount/sync_and_unmount.py -k 'durable or crashed or nothing_unsynced or flush' || failed=1
	return $failed
}

for version in "$@"; do
	tests/platforms/with_kernel "$version" bash -c "$(declare -f tests); tests $version"
done
echo "the mount works under the kernels $*"
