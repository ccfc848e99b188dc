#!/bin/bash
# Packs a build into the release tarball, unpacks that, and starts a cluster from it: archive.sh BUILD DIR
# DIR must be empty. First checks that tarball, wheel and jar are refused if they claim to run with too old a glibc.
set -euo pipefail
packaging=$(dirname "$(realpath "$0")")/../../../tools/packaging
fail() { echo "FAILED: $*"; exit 1; }
cd "$2"

! SHOAL_GLIBC=2.3 "$packaging/archive" "$1" . 2>refusal || fail "an archive claims too old a glibc"
grep 'but should run with 2.3' refusal
! SHOAL_GLIBC=2.3 SHOAL_LIBRARY=$1/client/libshoal.so.0 PYTHONPATH=$packaging/../../client/python \
	python3 -B -c 'import build_wheel; build_wheel.build_wheel(".")' 2>refusal || fail "a wheel claims too old a glibc"
grep 'but should run with 2.3' refusal
! SHOAL_GLIBC=2.3 SHOAL_BUILD=$1 "$packaging/../../client/java/native" jar 2>refusal || fail "a jar claims too old a glibc"
grep 'but should run with 2.3' refusal
mkdir 'any where'
tar -xf "$("$packaging/archive" "$1" .)" -C 'any where' --strip-components 1
cd 'any where'
ls include/shoal/shoal.h lib/systemd/system/shoal-metaserver.service share/man/man1/shoal.1.gz install libexec/preinst
# The system's own libstdc++ comes first, as on a machine without Shoal's compiler.
export LD_LIBRARY_PATH=/usr/lib/$(uname -m)-linux-gnu
needs=$(ldd bin/*) || true  # ldd fails on shoal-s3, which is linked statically
! grep '=>' <<<"$needs" | grep -vE 'any where|lib(c|m|dl|z|gcc_s|stdc\+\+)\.so' || fail "it needs these of the system"

trap 'bin/shoal dev wipe >/dev/null' EXIT
bin/shoal dev start --s3
cp README.md shoal-dev/mnt
bin/shoal cat --config shoal-dev/shoal.conf shoal:/README.md | cmp - README.md
ls lib/systemd/system/shoal-s3.service share/doc/shoal-s3/modules/go/LICENSE
echo done
