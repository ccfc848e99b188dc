#!/bin/bash
# Installs the Debian packages of DIR into a copy of this system, starts the servers as their units say, mounts through fstab,
# writes and reads, and removes everything: packages.sh DIR
# The copy is an overlay that is gone afterwards, with process numbers and a network of its own. Needs root.
set -euo pipefail
packages=$(realpath "$1")
projects=$(dirname "$(realpath "$0")")
if [ "${2:-}" != inside ]; then
	exec unshare --mount --pid --fork --kill-child --net --propagation private "$0" "$packages" inside
fi

step() { echo "== $*"; }
fail() { echo "FAILED: $*"; exit 1; }
await() { for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.05; done; "$@" || fail "$*"; }

step lintian
lintian --allow-root --fail-on error,warning "$packages"/*.deb || fail "lintian"

ip link set lo up
space=$(mktemp -d)
mount -t tmpfs shoal-test "$space"
mkdir "$space"/{changes,work,root,packages}
cp "$packages"/*.deb "$space/packages"
mount -t overlay overlay -o "lowerdir=/,upperdir=$space/changes,workdir=$space/work" "$space/root"
mount -t proc proc /proc
mount -t proc proc "$space/root/proc"
mount --rbind /dev "$space/root/dev"
mount -t tmpfs run "$space/root/run"
mkdir "$space/root/mnt/packages"
mount --bind "$space/packages" "$space/root/mnt/packages"
there() { chroot "$space/root" "$@"; }

# As on a plain Debian, the loader must not find the libraries of the compiler that has built the packages.
there sh -c 'for file in /etc/ld.so.conf.d/*; do dpkg -S "$file" >/dev/null 2>&1 || rm "$file"; done; ldconfig'

step install
there sh -c 'dpkg -i /mnt/packages/*.deb'
there id shoal
there sh -c 'ldconfig -p | grep -q "libshoal.so.0 "' || fail "the loader does not know the library"
for package in shoal-metaserver shoal-chunkserver shoal-client libshoal-dev python3-shoal; do
	there dpkg-parsechangelog -S Version -l /usr/share/doc/$package/changelog.gz >/dev/null || fail "$package has no changelog"
	there grep -q 'License: Apache-2.0' /usr/share/doc/$package/copyright || fail "$package has no copyright file"
done
there zgrep -q 'shoal' /usr/share/man/man1/shoal.1.gz || fail "no manual page"
! there dpkg -L shoal-metaserver shoal-chunkserver shoal-client libshoal-dev | grep '/man/man./.*[^z]$' || fail "a manual page is not compressed"

step "an upgrade asks nothing about edited settings, and keeps them"
for package in metaserver chunkserver client; do
	echo '# edited' >>"$space/root/etc/shoal/$package.conf"
	dpkg-deb --raw-extract "$space"/packages/shoal-"$package"_*.deb "$space/later-$package"
	find "$space/later-$package" -name "$package.conf" -exec sh -c 'echo "# a new setting" >>"$0"' {} ';'
	dpkg-deb -Znone --build "$space/later-$package" "$space/root/mnt/later-$package.deb" >/dev/null
done
there sh -c 'dpkg -i /mnt/later-*.deb' </dev/null
[ "$(tail -qn 1 "$space"/root/etc/shoal/{metaserver,chunkserver,client}.conf | uniq)" = '# edited' ] || fail "settings are lost"

step units
units=/usr/lib/systemd/system
cp "$space/root/usr/share/doc/shoal-client/examples/mnt-shoal.mount" "$space/root/etc/systemd/system/"
verify() { there systemd-analyze verify "$@" 2>&1 | grep -i shoal || true; }
found=$(verify $units/shoal-metaserver.service $units/shoal-chunkserver.service $units/shoal-chunkserver@b.service \
	/etc/systemd/system/mnt-shoal.mount)
[ -z "$found" ] || fail "systemd-analyze verify: $found"
sed 's/^ExecStart=/&no-/' "$space/root$units/shoal-metaserver.service" >"$space/root/etc/systemd/system/shoal-wrong.service"
[ -n "$(verify /etc/systemd/system/shoal-wrong.service)" ] || fail "systemd-analyze verify says nothing of a wrong unit"

# What systemd does with ExecStart, User and StateDirectory of a unit: start UNIT [INSTANCE]
start() {
	local text user command state
	text=$(sed "s/%i/${2:-}/g" "$space/root$units/$1.service")
	setting() { sed -n "s/^$1=//p" <<<"$text"; }
	user=$(setting User) command=$(setting ExecStart) state=/var/lib/$(setting StateDirectory)
	there install -d -o "$user" -g "$(setting Group)" -m "$(setting StateDirectoryMode)" "$state"
	echo "as $user: $command"
	# shellcheck disable=SC2086
	chroot "$space/root" setpriv --reuid "$user" --regid "$user" --clear-groups --no-new-privs --bounding-set=-all $command \
		>>"$space/$1${2:-}.log" 2>&1 &
}
trap 'tail -n 20 "$space"/*.log' ERR

step "the first start"
there shoal key create
start shoal-metaserver
start shoal-chunkserver
printf 'name = b\nlisten = 127.0.0.1:7620\ndata = /var/lib/shoal/chunkserver-b\n' >"$space/root/etc/shoal/chunkserver-b.conf"
start shoal-chunkserver@ b
two_live() { [ "$(there shoal servers --json | grep -c '"state": "live"')" = 2 ]; }
await two_live

step fstab
mkdir "$space/root/mnt/shoal"
echo '127.0.0.1:/ /mnt/shoal fuse.shoal defaults,_netdev 0 0' >>"$space/root/etc/fstab"
there mount /mnt/shoal
there cp -r /usr/include/linux /mnt/shoal/
there shoal sync /mnt/shoal
there umount /mnt/shoal
there mount /mnt/shoal
there diff -r /usr/include/linux /mnt/shoal/linux
there shoal stat /mnt/shoal/linux/fuse.h | grep -q 'b'
there umount /mnt/shoal

step "packages are installed while programs of their wire version run, and only then"
there mount /mnt/shoal
there sh -c 'dpkg -i /mnt/packages/*.deb'
there umount /mnt/shoal
mkdir "$space"/root/mnt/{other,archive,archive/libexec}
LC_ALL=C sed 's/shoal-wire-version=./shoal-wire-version=0/' "$space/root/usr/bin/shoal" |
	install /dev/stdin "$space/root/mnt/other/shoal"
# refused NAME COMMAND...: COMMAND fails, names the program NAME, and prints the steps.
refused() {
	! there "${@:2}" 2>"$space/refusal" || fail "${*:2} has passed although $1 runs"
	grep -q "^  [0-9]* /mnt/other/$1 " "$space/refusal" && grep -q 'shoal meta backup' "$space/refusal" ||
		fail "${*:2}: $(<"$space/refusal")"
}
there /mnt/other/shoal mount /mnt/shoal
for package in "$space"/packages/*.deb; do refused shoal dpkg -i "/mnt/packages/${package##*/}"; done
[ -z "$(there dpkg --audit)" ] || fail "the refusal has left a package half installed"
there shoal umount /mnt/shoal
# refused_beside NAME COMMAND...: the same while a stand-in for NAME runs. Like programs of wire version 1, it has no mark.
refused_beside() {
	cp /bin/sleep "$space/root/mnt/other/$1"
	chroot "$space/root" "/mnt/other/$1" 600 &
	await grep -qx "${1:0:15}" "/proc/$!/comm"
	refused "$@"
	kill $!
	wait $! || true
}
for server in shoal-metaserver shoal-chunkserver; do refused_beside $server sh -c 'dpkg -i /mnt/packages/shoal-client_*.deb'; done

step "a restore into a new directory"
there shoal meta backup /root/backup
there shoal meta restore /root/backup --to /srv/new/metaserver
there setpriv --reuid shoal --regid shoal --clear-groups test -w /srv/new/metaserver/db/CURRENT ||
	fail "the metaserver's user can't use what was restored"

step python
there /usr/bin/python3 - <<'PYTHON'
import importlib.metadata
import shoal

assert len(shoal.FileSystem().open("/linux/fuse.h").read()) > 1000
assert any(spec.name == "shoal" for spec in importlib.metadata.entry_points(group="fsspec.specs"))
PYTHON

# Programs of others, each in an empty folder, with what libshoal-dev has brought.
step c
there sh -e <<'SH'
mkdir /root/in_c && cd /root/in_c
cc /usr/share/doc/libshoal-dev/examples/hello.c $(pkg-config --cflags --libs shoal) -o hello
./hello /etc/shoal/client.conf | grep -x 'hello from libshoal in C'
man libshoal | grep -q shoal_connect
SH

step cmake
mkdir "$space/root/root/in_cmake"
cp "$projects/CMakeLists.txt" "$space/root/root/in_cmake"
there sh -e <<'SH'
cd /root/in_cmake
CXX=/usr/bin/g++ cmake -S . -B build -DHELLO=/usr/share/doc/libshoal-dev/examples/hello.cc >/dev/null
cmake --build build >/dev/null
build/hello /etc/shoal/client.conf | grep -x 'hello from libshoal'
SH

if there sh -c 'command -v go' >/dev/null; then
	step go
	there sh -e <<'SH'
mkdir /root/in_go && cd /root/in_go
cat >main.go <<'GO'
package main

import (
	"fmt"
	"shoal"
)

func main() {
	files, err := shoal.Connect(nil)
	if err == nil {
		_, err = files.Stat("linux/fuse.h")
	}
	fmt.Println(err)
}
GO
export GOPROXY=off GOTOOLCHAIN=local GOFLAGS=-mod=mod
go mod init in_go && go mod edit -replace shoal=/usr/share/gocode/src/shoal && go mod tidy
go run . | grep -x '<nil>'
SH
else
	[ -z "${CI:-}" ] || fail "go is not installed"
	step "go: SKIPPED, it is not installed"
fi

step remove
kill $(jobs -p)
wait
there dpkg --purge shoal-metaserver shoal-chunkserver libshoal-dev python3-shoal shoal-client | tee "$space/purge.log"
grep -q 'metaserver contains data of a Shoal cluster and is kept' "$space/purge.log" || fail "the purge says nothing of the data"
[ -e "$space/root/var/lib/shoal/metaserver/db/CURRENT" ] || fail "the purge has deleted the metadata"
for package in metaserver chunkserver client; do
	[ ! -e "$space/root/etc/shoal/$package.conf" ] || fail "the purge has left $package.conf"
done
[ ! -e "$space/root/usr/lib/python3/dist-packages/shoal" ] || fail "the Python package has left something"
! there sh -c 'ldconfig -p | grep libshoal' || fail "the loader still knows the library"
[ ! -e "$space/root/usr/bin/shoal" ] || fail "/usr/bin/shoal is still there"

step "the archive's installer refuses too"
dpkg-deb --info "$space"/packages/shoal-client_*.deb preinst | install /dev/stdin "$space/root/mnt/archive/libexec/preinst"
cp "$projects/../../../tools/packaging/install" "$space/root/mnt/archive"
refused_beside shoal-chunkserver /mnt/archive/install
step done
