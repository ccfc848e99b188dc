#!/bin/bash
# Cross-builds HEAD for arm64 in a new Debian 12, which is made in DIR. Runs the unit tests under qemu-user, and one
# cluster by turns with those programs and with the ones in build/bin: arm64.sh DIR
set -euo pipefail
. "$(dirname "$0")/system.sh"
system=$1/system cluster=$1/cluster

# A user namespace has a binfmt_misc of its own since Linux 6.7, so this machine's stays as it is.
emulated() {
	local register='mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
		cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register'
	printf 'unshare --map-root-user --mount bash -ec %q' "$register; cd /srv/shoal; $(cat)" | in_system "$system" --net
}

# turn CLUSTER NAME: checks what earlier turns have written, and writes and codes the same under NAME.
turn() {
	export SHOAL_CONFIG=$1/shoal.conf
	build/bin/shoal dev start --dir "$1" --metaservers 3 --chunkservers 4 >/dev/null
	sync -f "$1"  # qemu-user hides direct I/O, and without that a scrub needs clean pages
	build/bin/shoal scrub shoal:/
	if [ ! -d "$1/sample" ]; then
		cp -r docs "$1/sample"
		head -c 70M /dev/urandom >"$1/sample/two chunks"
	fi
	cp -r "$1/sample" "$1/mnt/$2"
	for written in "$1"/mnt/*; do diff -r "$1/sample" "$written"; done
	find "$1/mnt/$2" -type f -exec sync {} +  # qemu-user does not pass on the ioctl of `shoal sync`
	build/bin/shoal policy set "shoal:/$2" --code 2+2 --after 0 --recursive --wait
	build/bin/shoal fsck
	for pid in $(cat "$1"/run/chunkserver-[12].pid); do  # so that the parity of every turn is decoded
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
	make_system "$system" bookworm "g++-aarch64-linux-gnu,cmake,ninja-build,protobuf-compiler,qemu-user-static,git,fuse3,\
python3,libasio-dev,libcli11-dev,nlohmann-json3-dev,pkgconf:arm64,libgtest-dev:arm64,libsqlite3-dev:arm64,\
etcd-server:arm64,$libraries" --architectures amd64,arm64
fi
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
# The namespace has no loop devices, and only one user.
emulated <<'END'
ctest --test-dir build -j $((5 * $(nproc))) --output-on-failure -LE 'cluster|fuzz' -E 'loop_disk_test|mount_posix_test'
END
echo "the unit tests and a cluster work on arm64, with the same stores"
