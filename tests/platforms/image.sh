#!/bin/bash
# Tests the container image DIR/shoal.oci.tar by running it with runc, without a network: image.sh DIR
set -euo pipefail
cd "$1"
fail() { echo "FAILED: $*"; cat log; exit 1; }
await() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; fail "$*"; }
container() { runc --root "$PWD/state" "$@"; }
mkdir oci
tar -xf shoal.oci.tar -C oci
umoci unpack --image oci:shoal bundle
trap 'container delete --force shoal' EXIT

# start CODE: runs the Python CODE to change `config`, the container's OCI configuration. Then starts the container, and
# waits until the cluster in it is ready.
start() {
	python3 -c "import json
config = json.load(open('bundle/config.json'))
config['process']['terminal'] = False
$1
json.dump(config, open('bundle/config.json', 'w'))"
	: >log
	container run --bundle bundle shoal </dev/null >log 2>&1 &
	await grep 'The cluster is ready' log
}
stop() { container kill shoal TERM; wait $! || fail "it did not stop cleanly"; }

# First run without FUSE, adding only capabilities that Docker and Podman grant by default.
start "for some in config['process']['capabilities'].values(): some += ['CAP_CHOWN', 'CAP_DAC_OVERRIDE', 'CAP_FOWNER']"
container exec shoal shoal cp /etc/passwd shoal:/kept
stop

start "for some in config['process']['capabilities'].values(): some.append('CAP_SYS_ADMIN')
fuse = dict(type='c', major=10, minor=229)
config['linux']['devices'] = [dict(fuse, path='/dev/fuse')]
config['linux']['resources']['devices'].append(dict(fuse, allow=True, access='rw'))"
container exec shoal cmp /etc/passwd /mnt/shoal/kept
container exec shoal sh -ec '
	export SHOAL_KEY=/tmp/key SHOAL_META=localhost:7700 SHOAL_CONFIG=/dev/null
	shoal key create /tmp/key
	SHOAL_METASERVER_KEY=/tmp/key SHOAL_METASERVER_LISTEN=$SHOAL_META SHOAL_METASERVER_REPLICAS=1 \
		SHOAL_METASERVER_LOG_FILE=/tmp/meta.log shoal-metaserver --daemon
	SHOAL_CHUNKSERVER_KEY=/tmp/key SHOAL_CHUNKSERVER_META=$SHOAL_META SHOAL_CHUNKSERVER_DATA=/srv \
		SHOAL_CHUNKSERVER_LOG_FILE=/tmp/chunk.log shoal-chunkserver --daemon
	shoal cp /etc/passwd shoal:/other
	test -d /srv/packs'
stop
echo "the image works"
