#!/bin/bash
# Starts a one-node Kubernetes with its files in $WORK, and then runs a command: node.sh COMMAND...
# This script must be process 1 of new namespaces, so that all processes and mounts end when it exits.
set -eu
[ $$ -eq 1 ] || { echo "node.sh would change this machine: use tools/test kubernetes" >&2; exit 2; }
here=$(dirname "$0")
cd "$WORK"
export PATH=$CACHE/kubernetes/env/bin:$CACHE/sidecars/bin:$PATH:/usr/sbin
export KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/cache HELM_CACHE_HOME=$WORK/cache
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
node=10.244.0.1
api=10.96.0.1 # the API server listens directly on its Service's address, so that no kube-proxy is needed

start() { "$@" </dev/null >"log/$1.log" 2>&1 & }
await() {
	for _ in $(seq 150); do "$@" >/dev/null 2>&1 && return; sleep 2; done
	"$@"
}

protect_the_machine() {
	# This mount namespace has copies of the host's Shoal mounts. Detach them, or they would keep those mounts alive
	# after the host has unmounted them.
	findmnt -ln -o TARGET -t fuse.shoal,fuseblk.shoal | xargs -r -d '\n' umount --lazy --no-canonicalize || true
	findmnt -lnR -o TARGET /sys/fs/cgroup | xargs -d '\n' -n 1 mount -o remount,bind,ro
	mkdir lib sysctl
	mount --bind lib /var/lib
	mount --bind log /var/log
	mount -t tmpfs tmpfs /run
	# The kubelet writes these sysctls. Cover them with ordinary files, so that the host's values don't change.
	for name in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
		cat /proc/sys/$name >sysctl/${name##*/}
		mount --bind sysctl/${name##*/} /proc/sys/$name
	done
	mount --make-rshared /
}

start_network() {
	hostname node
	ip link set lo up
	ip address add $api/32 dev lo
	ip link add pods address 02:00:00:00:00:01 type bridge
	ip address add $node/24 dev pods
	ip link set pods up
	mkdir cni
	cat >cni/pods.conf <<-END
		{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "bridge": "pods",
		 "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0", "gw": "$node"}]}}
	END
}

start_control_plane() {
	local token flags=(--kubeconfig kubeconfig --leader-elect=false --secure-port 0)
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout api.key -out api.crt -subj /CN=api \
		-addext subjectAltName=IP:$api,DNS:kubernetes.default.svc 2>log/openssl.log
	openssl pkey -in api.key -pubout -out api.pub
	token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens
	install -m 600 /dev/stdin kubeconfig <<-END
		apiVersion: v1
		kind: Config
		current-context: test
		contexts: [{name: test, context: {cluster: test, user: admin}}]
		clusters: [{name: test, cluster: {server: "https://$api", certificate-authority: api.crt}}]
		users: [{name: admin, user: {token: "$token"}}]
	END
	start etcd --data-dir /run/etcd
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $api --secure-port 443 \
		--service-cluster-ip-range 10.96.0.0/24 --endpoint-reconciler-type none --allow-privileged \
		--tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens --authorization-mode RBAC \
		--service-account-issuer https://kubernetes.default.svc --service-account-key-file api.pub \
		--service-account-signing-key-file api.key --kubelet-preferred-address-types InternalIP
	await kubectl get --raw /readyz
	kubectl create --kustomize "$CACHE/sidecars/crd" >/dev/null
	start kube-controller-manager "${flags[@]}" --root-ca-file api.crt --flex-volume-plugin-dir "$WORK/flex"
	start kube-scheduler "${flags[@]}"
	start snapshot-controller --kubeconfig kubeconfig --feature-gates CSIVolumeGroupSnapshot=false
	start python3 -B "$here/dns.py" $node
}

start_containerd() {
	# Wrap runc so that it runs in rootless mode, in which it works without writing to cgroups.
	printf '#!/bin/sh\nexec runc --rootless=true "$@"\n' | install /dev/stdin runc-rootless
	cat >containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		disable_cgroup = true
		disable_apparmor = true
		restrict_oom_score_adj = true
		cni = {bin_dir = "/usr/lib/cni", conf_dir = "$WORK/cni"}
		[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
		runtime_type = "io.containerd.runc.v2"
		options = {BinaryName = "$WORK/runc-rootless"}
	END
	start containerd --config containerd.toml
	await ctr version
	ctr --namespace k8s.io images import images.tar >/dev/null
	rm images.tar
}

start_kubelet() {
	cat >kubelet.yaml <<-END
		apiVersion: kubelet.config.k8s.io/v1beta1
		kind: KubeletConfiguration
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
		authorization: {mode: AlwaysAllow}
		clusterDNS: [$node]
		clusterDomain: cluster.local
		resolvConf: ""
		volumePluginDir: $WORK/flex
		cgroupsPerQOS: false
		enforceNodeAllocatable: []
		localStorageCapacityIsolation: false
		makeIPTablesUtilChains: false
		oomScoreAdj: 0
		failSwapOn: false
		evictionHard: {memory.available: 1Mi}
		imageGCHighThresholdPercent: 100
	END
	start kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip $node
	await kubectl wait --for condition=Ready node/node --timeout 0
	await kubectl get serviceaccount default
}

protect_the_machine
start_network
start_containerd
start_control_plane
start_kubelet
echo "Kubernetes is up."
"$@"
