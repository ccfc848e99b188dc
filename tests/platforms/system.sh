# Shell functions that create a Debian system in a directory, and run commands in it. The scripts here source this file.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

# make_system DIR RELEASE PACKAGE,... [OPTION OF MMDEBSTRAP...]: installs a minimal Debian with these packages in DIR.
make_system() {
	mkdir -p "$1"
	mmdebstrap --quiet --variant apt --include "ca-certificates,mount,$3" "${@:4}" "$2" "$1"
	ln -sf ../proc/self/mounts "$1/etc/mtab"  # fusermount3 needs this link, which is normally created at boot
	# The FUSE device, with the mode that udev gives it. in_system mounts it over /dev/fuse, since the host's device
	# may be for root only.
	mknod -m 0666 "$1/fuse" c 10 229
	cp /etc/hosts "$1/etc/hosts"
	# Copy the host's local CA certificates, so that pip works behind a proxy that has its own certificate.
	[ ! -d /usr/local/share/ca-certificates ] || cp -r /usr/local/share/ca-certificates "$1/usr/local/share"
}

# in_system DIR [OPTION OF UNSHARE...]: runs the shell commands on standard input with DIR as the root, in new mount and
# PID namespaces. It uses pivot_root, because the kernel does not let a chrooted process create user namespaces.
in_system() {
	unshare --mount --pid --fork --kill-child "${@:2}" bash -ec 'ip link set lo up; mount --rbind "$0" "$0"; cd "$0"
		mount -t proc proc proc; mount -t sysfs -o ro sysfs sys; mount --rbind /dev dev; mount -t tmpfs tmpfs dev/shm
		mount --bind fuse dev/fuse; pivot_root . mnt; hash -r; umount --lazy /mnt
		env -i ${SHOAL_PROCESSORS:+SHOAL_PROCESSORS=$SHOAL_PROCESSORS} \
			PIP_CERT=/etc/ssl/certs/ca-certificates.crt \
			HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -ec "$1"; exit' "$1" "$(cat)"
}

# add_toolchain DIR PART...: runs tools/toolchain in the system DIR, with this machine's micromamba.
add_toolchain() {
	"$root/tools/packaging/missing" micromamba
	install -D "$(command -v micromamba)" "$1/usr/local/bin/micromamba"
	install -D "$root/tools/toolchain" "$1/srv/tools/toolchain"
	install -D "$root/tools/packaging/missing" "$1/srv/tools/packaging/missing"
	in_system "$1" <<<"/srv/tools/toolchain ${*:2}"
}

# check_out DIR: makes DIR a git checkout of this repository's HEAD, without any uncommitted changes.
check_out() {
	git init --quiet --initial-branch main "$1"
	git -C "$1" fetch --quiet "$root" HEAD
	git -C "$1" reset --quiet --hard FETCH_HEAD
}
