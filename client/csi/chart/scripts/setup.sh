#!/bin/bash
# Sets up the cluster from inside a Kubernetes Job: setup.sh RELEASE METASERVERS
# Creates the cluster's key and the CSI driver's key, lets the first metaserver create the file system once, and enables
# standby metaservers. Every step is safe to repeat. The Secrets and the ConfigMap that it creates belong to no Helm
# release, so they survive upgrades, rollbacks and uninstalling, as the servers' disks do.
set -euo pipefail
trap 'exit 1' TERM
release=$1 metaservers=$2
account=/var/run/secrets/kubernetes.io/serviceaccount
cd "$(mktemp -d)"
umask 077
export SHOAL_KEY=$PWD/cluster.key

# api METHOD PATH TOLERATED: calls the Kubernetes API, with the file `request` as the body (except for GET), and writes
# the response to the file `answer`. Returns 1 if the HTTP status is TOLERATED. Any other failure ends the script.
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

# prepare NAME FIELD FILE: writes the file `request`, the JSON of a Secret or ConfigMap named RELEASE-NAME, with the
# contents of FILE in its FIELD.
prepare() {
	jq --null-input --arg release "$release" --arg name "$1" --arg field "$2" --arg file "$3" --rawfile text "$3" '{
		metadata: {
			name: "\($release)-\($name)",
			labels: {"app.kubernetes.io/name": "shoal", "app.kubernetes.io/component": "state"}
		},
		($field): {($file): $text}
	}' >request
}

# The ConfigMap RELEASE-founding says whether a file system may be created ("allowed") or not ("done"). It is created
# before the cluster key. So if only the key exists, the ConfigMap was lost and a file system may exist: write "done".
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
# The file system exists now. Before anything is stored in it, forbid creating another: from now on, a metaserver with
# an empty disk has lost its data, and must join the others or be restored.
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
