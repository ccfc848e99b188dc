#!/bin/bash
# Starts the metaserver of a Kubernetes pod: start-metaserver.sh METASERVERS [OPTION...]
# It passes --join, with which a metaserver never creates a file system. Only pod 0 starts without --join, and only
# while setup.sh has left "allowed" in /founding/state.
# If the disk is empty and there is no primary to join, this script waits instead of failing. That avoids Kubernetes'
# restart back-off, and leaves a running container in which an operator can restore a backup.
set -eu
trap exit TERM
metaservers=$1 first=${1%%,*} data=/var/lib/shoal/metaserver
server=(shoal-metaserver --data="$data" --mark-dir=/var/lib/shoal/marks "${@:2}")

may_found() { [[ $POD = *-0 && $(</founding/state) = allowed ]]; }
has_metadata() { [[ -e $data/db/CURRENT || -e $data/standby/member ]]; }
is_in_dns() { getent ahosts "$first" | grep -qwF "$(hostname -i | tr ' ' '\n')"; }
has_primary() { [[ $(shoal meta standby status --json 2>/dev/null | jq '.primary != null') = true ]]; }

until has_metadata || { may_found && is_in_dns; } || has_primary; do
	wanted="a primary to join, or for 'shoal meta restore'"
	may_found && wanted="$first in DNS (see cluster.domain)"
	echo "This disk has no metadata: waiting for $wanted"
	sleep 2
done
may_found || server+=(--join="$metaservers")
exec "${server[@]}"
