# shellcheck shell=bash
# What the first node and the workers have in common. node.sh and worker.sh include this file, and call be_node first.

bin=$KONE_BIN pki=$KONE_DIR/pki

say() { printf '%s %s\n' "$(date +%T.%N | cut -c1-12)" "$*"; }
bindto() { mkdir -p "$1" "$2"; mount --bind "$1" "$2"; }
mac() { echo "02:00:0a:c8:00:0$1"; } # NUMBER

start() { # NAME COMMAND...
	local n=$1; shift
	# The servers need less CPU time if they collect their garbage less often. Containers do not inherit the variable.
	GOGC=400 "$@" </dev/null >"$dir/log/$n.log" 2>&1 &
	say "started $n ($!)"
}
k() { start "$1" "$bin/$1" "${@:2}"; } # PROGRAM ARGUMENT...

be_node() { # NUMBER NAME FOLDER: gives this process the mounts and the cgroups of a node
	number=$1 name=$2 dir=$3
	conf=$dir/conf ip=10.200.0.$number cg=kone-$KONE_PORT-$number
	mkdir -p "$conf" "$dir/log"
	hostname "$name"
	own_mounts
	own_cgroups
}

# Everything that Kubernetes and containerd keep is the node's own.
own_mounts() {
	mount -t tmpfs -o mode=755 tmpfs /run
	mkdir -p /run/netns /run/lock /run/containerd
	bindto "$dir/kubelet" /var/lib/kubelet
	bindto "$dir/cni-state" /var/lib/cni
	bindto "$dir/pod-logs" /var/log/pods
	bindto "$dir/container-logs" /var/log/containers
	mkdir -p "$dir/cgroup-keep" && mount --rbind /sys/fs/cgroup "$dir/cgroup-keep"
	mount -t sysfs sysfs /sys # so that /sys/class/net shows this network namespace
	mount --rbind "$dir/cgroup-keep" /sys/fs/cgroup
	umount -R -l "$dir/cgroup-keep" && rmdir "$dir/cgroup-keep"
	mount --make-rshared / # last: an unmount above would propagate to its copies
}

# All of the node's servers and pods are below one group.
own_cgroups() {
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then own_cgroups_v2; else own_cgroups_v1; fi
}

# The group gets its controllers from "host.sh enable-cgroups". It can pass them on only if it has no processes itself.
own_cgroups_v2() {
	local group=/sys/fs/cgroup/$cg
	mkdir -p "$group/system"
	sed -E 's/[^ ]+/+&/g' "$group/cgroup.controllers" > "$group/cgroup.subtree_control"
	echo 0 > "$group/system/cgroup.procs"
}

own_cgroups_v1() {
	local c d f
	for c in /sys/fs/cgroup/*; do
		[ -w "$c/cgroup.procs" ] || continue
		mkdir -p "$c/$cg/system"
		case $c in */cpuset)
			for d in "$c/$cg" "$c/$cg/system"; do
				for f in cpus mems; do cat "$c/cpuset.$f" > "$d/cpuset.$f"; done
			done ;;
		esac
		echo 0 > "$c/$cg/system/cgroup.procs" 2>/dev/null || say "not in $c"
	done
}

# The network has no way out. Node N has the address 10.200.0.N, and its pods have 10.244.N.0/24.
join_network() { # DEVICE
	local other
	ip link set lo up
	ip link set "$1" address "$(mac "$number")" up
	ip addr add "$ip/24" dev "$1"
	ip route add 10.96.0.0/16 dev "$1" # services; kube-proxy rewrites before it leaves
	for other in 1 2 3; do
		[ "$other" != "$number" ] || continue
		ip route add "10.244.$other.0/24" via "10.200.0.$other"
		# A failure of ARP would tell the sender that a node is gone.
		ip neighbour add "10.200.0.$other" lladdr "$(mac "$other")" dev "$1" nud permanent
	done
	sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
	: > "$conf/resolv.conf"
}

start_containerd() {
	cat > "$conf/containerd.toml" <<X
version = 2
root = "$dir/containerd"
state = "/run/containerd/state"
disabled_plugins = ["io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.aufs", "io.containerd.internal.v1.opt", "io.containerd.tracing.processor.v1.otlp"]
[grpc]
  address = "/run/containerd/containerd.sock"
[ttrpc]
  address = "/run/containerd/containerd.sock.ttrpc"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  stream_server_address = "127.0.0.1"
  enable_selinux = false
  disable_apparmor = true
  restrict_oom_score_adj = true # this machine has no CAP_SYS_RESOURCE
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "$conf/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "overlayfs"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
      runtime_type = "io.containerd.runc.v2"
      [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
        SystemdCgroup = false
X
	mkdir -p "$conf/cni"
	cat > "$conf/cni/10-kone.conflist" <<X
{"cniVersion": "0.4.0", "name": "kone", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "ipMasq": false, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "/var/lib/cni/networks", "ranges": [[{"subnet": "10.244.$number.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
X
	start containerd containerd --config "$conf/containerd.toml"
}

import_images() { # ARCHIVE...: waits for containerd, and imports those that exist
	local archive ctr=(ctr -a /run/containerd/containerd.sock -n k8s.io)
	for _ in $(seq 600); do "${ctr[@]}" version >/dev/null 2>&1 && break; sleep 0.1; done
	say "containerd up"
	for archive in "$@"; do
		[ -e "$archive" ] || continue
		"${ctr[@]}" images import "$archive" >/dev/null
		say "imported $(basename "$archive")"
	done
}

start_kubelet_and_proxy() {
	cat > "$conf/kubelet.yaml" <<X
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 0.0.0.0
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: $pki/ca.crt}
authorization: {mode: Webhook}
tlsCertFile: $pki/$name.crt
tlsPrivateKeyFile: $pki/$name.key
healthzBindAddress: 127.0.0.1
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
cgroupRoot: /$cg
failCgroupV1: false
failSwapOn: false
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
resolvConf: $conf/resolv.conf
evictionHard: {memory.available: 1Mi, nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%", imagefs.inodesFree: "0%"}
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
maxPods: 110
rotateCertificates: false
X
	k kubelet --config="$conf/kubelet.yaml" --kubeconfig="$pki/$name.kubeconfig" --hostname-override="$name" --node-ip="$ip" \
		--root-dir=/var/lib/kubelet
	cat > "$conf/kube-proxy.yaml" <<X
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
bindAddress: 127.0.0.1
healthzBindAddress: 127.0.0.1:10256
metricsBindAddress: 127.0.0.1:10249
clientConnection: {kubeconfig: $pki/kube-proxy.kubeconfig}
clusterCIDR: 10.244.0.0/16
hostnameOverride: $name
mode: iptables
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
iptables: {minSyncPeriod: 100ms, syncPeriod: 30s}
nodePortAddresses: [127.0.0.0/8, 10.200.0.0/24]
X
	k kube-proxy --config="$conf/kube-proxy.yaml"
}

kubectl() { "$bin/kubectl" --kubeconfig="$pki/admin.kubeconfig" "$@"; }

wait_until_ready() { # NAME
	kubectl wait --for=create "node/$1" --timeout=120s
	kubectl wait --for=condition=Ready "node/$1" --timeout=120s
}

reap() { while :; do wait -n || true; sleep 1; done; }
