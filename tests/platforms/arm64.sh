#!/bin/bash
# Cross-builds HEAD for arm64 in a new Debian 12, which is created in DIR: arm64.sh DIR
# Runs the unit tests under qemu-user. Also starts one cluster three times on the same data: with the native programs in
# build/bin, with the arm64 programs, and with the native ones again.
set -euo pipefail
. "$(dirname "$0")/system.sh"
system=$1/system cluster=$1/cluster

# Runs the shell commands on standard input in the Debian system, with arm64 programs going through qemu. qemu is
# registered in a new user namespace, which since Linux 6.7 has its own binfmt_misc, so the host's does not change.
emulated() {
	local register='mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
		cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register'
	printf 'unshare --map-root-user --mount bash -ec %q' "$register; cd /srv/shoal; $(cat)" | in_system "$system" --net
}

# turn CLUSTER NAME: starts the cluster, copies sample files into its directory NAME, erasure-codes them, and stops the
# cluster. Also checks the directories that earlier calls wrote, possibly with another architecture's programs.
turn() {
	export SHOAL_CONFIG=$1/shoal.conf
	build/bin/shoal dev start --dir "$1" --metaservers 3 --chunkservers 4 >/dev/null
	# qemu-user offers no direct I/O, and without it a scrub can't read data that is still dirty in the page cache, so
	# write that out first.
	sync -f "$1"
	build/bin/shoal scrub shoal:/
	if [ ! -d "$1/sample" ]; then
		cp -r docs "$1/sample"
		head -c 70M /dev/urandom >"$1/sample/two chunks"
	fi
	cp -r "$1/sample" "$1/mnt/$2"
	for written in "$1"/mnt/*; do diff -r "$1/sample" "$written"; done
	# Sync each file, because qemu-user does not pass on the ioctl that `shoal sync` uses.
	find "$1/mnt/$2" -type f -exec sync {} +
	build/bin/shoal policy set "shoal:/$2" --code 2+2 --after 0 --recursive --wait
	build/bin/shoal fsck
	# Stop two of the four chunkservers, so that the reads below must use the parity that each architecture computed.
	for pid in $(cat "$1"/run/chunkserver-[12].pid); do
		kill "$pid"
		tail --pid "$pid" -f /dev/null
	done
	for written in "$1"/mnt/*; do
		build/bin/shoal cat "shoal:/${written##*/}/two chunks" | cmp - "$1/sample/two chunks"
	done
	build/bin/shoal dev stop --dir "$1"
}
native_turn() {
	unshare --mount --pid --fork --mount-proc bash -ec "$(declare -f turn); cd ${root@Q}; turn ${cluster@Q} $1"
}

if [ ! -d "$system" ]; then
	libraries=$(sed -n '/^\[build\]/,/^$/{/^lib\(asio\|cli11\)/b; s/^lib.*/&:arm64/p}' "$root/tools/packages" | paste -sd,)
	make_system "$system" bookworm "g++-aarch64-linux-gnu,ninja-build,protobuf-compiler,qemu-user-static,git,fuse3,\
python3,libasio-dev,libcli11-dev,nlohmann-json3-dev,pkgconf:arm64,libgtest-dev:arm64,libsqlite3-dev:arm64,\
etcd-server:arm64,$libraries" --architectures amd64,arm64
fi
add_toolchain "$system" compiler  # for CMake
check_out "$system/srv/shoal"
emulated <<'END'
PKG_CONFIG=aarch64-linux-gnu-pkg-config cmake --preset release -DSHOAL_WERROR=ON -DCMAKE_SYSTEM_NAME=Linux \
	-DCMAKE_SYSTEM_PROCESSOR=aarch64 -DCMAKE_CXX_COMPILER=aarch64-linux-gnu-g++ >/dev/null
cmake --build build -j "$(nproc)" --target shoal shoal-metaserver shoal-chunkserver shoal-etcd unit_tests -- -k 0
END

echo "== a cluster, by turns"
rm -rf --one-file-system "$cluster" "$system$cluster"
mkdir -p "$system$1"
native_turn first
mv "$cluster" "$system$1"
emulated <<<"$(declare -f turn); turn ${cluster@Q} arm64"
mv "$system$cluster" "$1"
native_turn last

echo "== the unit tests"
# Leave out the tests that need loop devices or several users: the user namespace has neither.
emulated <<'END'
ctest --test-dir build -j $((5 * $(nproc))) --output-on-failure -LE 'cluster|fuzz' -E 'loop_disk_test|mount_posix_test'
END
echo "the unit tests and a cluster work on arm64, with the same stores"
