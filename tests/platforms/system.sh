# Other Debian systems in directories, for the scripts beside this one.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

# make_system DIR RELEASE PACKAGE,... [OPTION OF MMDEBSTRAP...]
make_system() {
	mkdir -p "$1"
	mmdebstrap --quiet --variant apt --include "mount,$3" "${@:4}" "$2" "$1"
	ln -sf ../proc/self/mounts "$1/etc/mtab"  # as a boot does; fusermount3 needs it
	mknod -m 0666 "$1/fuse" c 10 229  # as udev makes it; this machine's may be for root only
	cp /etc/hosts "$1/etc/hosts"
	# For pip behind a site's own proxy.
	[ ! -d /usr/local/share/ca-certificates ] || cp -r /usr/local/share/ca-certificates "$1/usr/local/share"
}

# in_system DIR [OPTION OF UNSHARE...]: runs its input there, with mounts and processes of its own.
# With pivot_root, as the kernel allows no user namespaces below a chroot.
in_system() {
	unshare --mount --pid --fork --kill-child "${@:2}" bash -ec 'ip link set lo up; mount --rbind "$0" "$0"; cd "$0"
		mount -t proc proc proc; mount -t sysfs -o ro sysfs sys; mount --rbind /dev dev; mount -t tmpfs tmpfs dev/shm
		mount --bind fuse dev/fuse; pivot_root . mnt; hash -r; umount --lazy /mnt
		env -i ${SHOAL_PROCESSORS:+SHOAL_PROCESSORS=$SHOAL_PROCESSORS} \
			PIP_CERT=/etc/ssl/certs/ca-certificates.crt \
			HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -ec "$1"; exit' "$1" "$(cat)"
}

# check_out DIR: HEAD, and nothing that is not committed.
check_out() {
	git init --quiet --initial-branch main "$1"
	git -C "$1" fetch --quiet "$root" HEAD
	git -C "$1" reset --quiet --hard FETCH_HEAD
}
