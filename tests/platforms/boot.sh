#!/bin/bash
# Boots Debian 12 with systemd in an emulator, and tests that Shoal's mounts cope with reboots: boot.sh DIR [MACHINE...]
# DIR/new must hold this tree's Debian packages.
set -euo pipefail
. "$(dirname "$0")/system.sh"
work=$(realpath -m "$1")
shift

if [ ! -e "$work/disk" ]; then
	# The emulated machine can't reach a Debian mirror, so preinstall the libraries that Shoal's packages depend on.
	libraries=$(for package in "$work"/new/shoal-*.deb; do dpkg-deb --field "$package" Depends; done |
		grep -oE '\blib[a-z0-9.+-]+' | sort -u | paste -sd,)
	mmdebstrap --quiet --variant important --skip check/empty \
		--include "linux-image-cloud-amd64,dbus,libpam-systemd,openssh-server,plocate,fuse3,curl,$libraries" \
		bookworm "$work/system"
	ssh-keygen -q -t ed25519 -N '' -f "$work/identity"
	install -D -m 600 "$work/identity.pub" "$work/system/root/.ssh/authorized_keys"
	echo guest >"$work/system/etc/hostname"
	printf '127.0.0.1 localhost guest\n10.0.0.1 m1\n' >"$work/system/etc/hosts"
	echo '/dev/vda / ext4 defaults 0 1' >"$work/system/etc/fstab"
	printf 'auto eth0\niface eth0 inet static\n\taddress 10.0.0.2/24\n' >"$work/system/etc/network/interfaces.d/eth0"
	chroot "$work/system" useradd --create-home alice
	chroot "$work/system" systemctl --quiet mask getty.target serial-getty@ttyS0.service {apt-daily,apt-daily-upgrade,plocate-updatedb}.timer
	cp -L "$work"/system/{vmlinuz,initrd.img} "$work"
	mkfs.ext4 -q -d "$work/system" "$work/disk" 8G >/dev/null
	rm -r "$work/system"
fi
PYTHONPATH=$root/tests exec unshare --net "$root/tests/platforms/reboots.py" "$work" "$root/build/bin" "$@"
