#!/bin/bash
# Runs tools/quickstart, tools/test full and a test of FIPS mode on a clone of HEAD: debian13.sh DIR
# They run in a new Debian 13, which is created in DIR/system.
set -euo pipefail
. "$(dirname "$0")/system.sh"

[ -d "$1/system" ] || make_system "$1/system" trixie git
add_toolchain "$1/system"
check_out "$1/system/srv/shoal"
in_system "$1/system" <<'END'
cd /srv/shoal
tools/quickstart
grep Hello shoal-dev/mnt/hello.txt
build/bin/shoal dev wipe
tools/test full
END
in_system "$1/system" <"$(dirname "$0")/fips"
echo "tools/quickstart and tools/test full work in Debian 13"
