#!/bin/bash
# Makes the keys, and permits one file system to be created: setup.sh RELEASE METASERVERS. Every step can be repeated.
# What it stores belongs to no Helm release, so it survives upgrades, rollbacks and uninstalling, as the disks do.
set -euo pipefail
trap 'exit 1' TERM
release=$1 metaservers=$2
account=/var/run/secrets/kubernetes.io/serviceaccount
cd "$(mktemp -d)"
umask 077
export SHOAL_KEY=$PWD/cluster.key

# api METHOD PATH TOLERATED: sends the file `request`, and writes `answer`. Returns 1 at the tolerated HTTP status.
api() {
	local status body=()
	[ "$1" = GET ] || body=(--json @request)
	echo "Authorization: Bearer $(<$account/token)" >header
	status=$(curl --silent --show-error --max-time 30 --retry 10 --retry-all-errors --noproxy '*' \
		--cacert $account/ca.crt --header @header --request "$1" "${body[@]}" --output answer --write-out '%{http_code}' \
		"https://kubernetes.default.svc/api/v1/namespaces/$(<$account/namespace)/$2") || exit 1
	case $status in
	2??) ;;
	"$3") return 1 ;;
	*) echo "$1 $2: $(<answer)" >&2; exit 1 ;;
	esac
}

# prepare NAME FIELD FILE: the request for an object that has the file in that field.
prepare() {
	jq --null-input --arg release "$release" --arg name "$1" --arg field "$2" --arg file "$3" --rawfile text "$3" '{
		metadata: {
			name: "\($release)-\($name)",
			labels: {"app.kubernetes.io/name": "shoal", "app.kubernetes.io/component": "state"}
		},
		($field): {($file): $text}
	}' >request
}

# The key is made after the ConfigMap. So a key alone means that the ConfigMap was lost, and that a file system may exist.
if api GET "secrets/$release-cluster-key" 404; then echo "done"; else echo allowed; fi >state
prepare founding data state
api POST configmaps 409 && echo "Creating a file system is $(<state)."

shoal key create cluster.key >/dev/null
echo "meta = $metaservers" >>cluster.key
prepare cluster-key stringData cluster.key
api POST secrets 409 && echo "Created the cluster key."
api GET "secrets/$release-cluster-key" none
jq --join-output '.data["cluster.key"] | @base64d' answer >cluster.key

echo "Waiting for a metaserver. If this lasts, see the log of $release-metaserver-0."
until shoal ls shoal:/ >/dev/null 2>&1; do sleep 2; done
# Before anything can be stored: from now on, an empty disk is a lost one.
echo "done" >state
prepare founding data state
api PUT "configmaps/$release-founding" none
until shoal meta standby enable; do sleep 2; done

if ! api GET "secrets/$release-driver-key" 404; then
	shoal mkdir --parents --mode 700 shoal:/k8s
	until shoal key client kubernetes --renew >key 2>/dev/null || shoal key client kubernetes --root /k8s --manage >key; do
		sleep 2
	done
	prepare driver-key stringData key
	api POST secrets 409 && echo "Created the driver's key."
fi
echo "The cluster is set up."
