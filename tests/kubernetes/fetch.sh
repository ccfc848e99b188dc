#!/bin/bash
# Downloads or builds into $CACHE whatever is missing there: Kubernetes and Helm, a minimal Debian for container images,
# and the CSI sidecars in the versions that the chart names.
set -eu
values=$(realpath "$(dirname "$0")/../../client/csi/chart/values.yaml")
mkdir -p "$CACHE"
cd "$CACHE"

# cached FUNCTION ARGUMENT...: runs FUNCTION in an empty directory of the same name. Does nothing if its last run had
# the same arguments and succeeded.
cached() {
	[ "$(cat "$1.done" 2>/dev/null)" != "$*" ] || return 0
	echo "Fetching $*"
	rm -rf "$1" "$1.done"
	mkdir "$1"
	(cd "$1"; "$@")
	echo "$*" >"$1.done"
}

kubernetes() { micromamba create --quiet --yes --prefix "$PWD/env" --override-channels --channel conda-forge "$@"; }

debian() { mmdebstrap --quiet --variant essential --include "$2" "$1" layer.tar; }

# sidecars PROVISIONER RESIZER SNAPSHOTTER: builds these versions of the CSI sidecars. To save time, they are built in
# one Go module, where they share dependencies, and without optimisation. Even so it takes minutes.
sidecars() {
	local from=github.com/kubernetes-csi/external programs
	programs=("$from-provisioner/${1%%.*}/cmd/csi-provisioner@$1" "$from-resizer/${2%%.*}/cmd/csi-resizer@$2"
		"$from-snapshotter/${3%%.*}"/cmd/{csi-snapshotter,snapshot-controller}"@$3")
	export CGO_ENABLED=0
	go mod init sidecars
	go get "${programs[@]}"
	go build -gcflags=all='-N -l -dwarf=false' -ldflags='-s -w' -o bin/ "${programs[@]%@*}"
	cp -r "$(go list -m -f '{{.Dir}}' "$from-snapshotter/client/${3%%.*}")/config/crd" .
}

version() { sed -n "s|.*/csi-$1:||p" "$values"; }

cached kubernetes kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0
cached debian "$(. /etc/os-release; echo "$VERSION_CODENAME")" curl,etcd-server,fuse3,jq
cached sidecars "$(version provisioner)" "$(version resizer)" "$(version snapshotter)"
