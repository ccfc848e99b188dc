#!/bin/bash
# Runs the README's two commands on a clone of HEAD in a new Debian 13, which is made in DIR: debian13.sh DIR
set -euo pipefail
. "$(dirname "$0")/system.sh"

[ -d "$1/system" ] || make_system "$1/system" trixie git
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
