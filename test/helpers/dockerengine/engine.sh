#!/bin/bash
# engine.sh DIRECTORY CGROUP: the first process of an engine's namespaces. It ends with its standard input, and the
# kernel then kills the engine and all containers.
set -euo pipefail
dir=$1 cgroup=$2

# dockerd and the shims write to /run and /etc, whatever their flags say.
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/{etc,etc-work,cgroups}
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work overlay /etc
rm -f /etc/docker/daemon.json /etc/resolv.conf
echo 'nameserver 127.0.0.53' >/etc/resolv.conf # nothing listens there, so a pull fails at once

# With cgroup v1, containers would leave the memory group of the test, and escape its limit.
if mountpoint -q /sys/fs/cgroup/memory; then umount /sys/fs/cgroup/memory; fi
# dockerd finds its bridges in /sys/class/net, which shows the network of whoever has mounted /sys.
mount --rbind /sys/fs/cgroup /run/cgroups
mount -t sysfs sysfs /sys
mount --move /run/cgroups /sys/fs/cgroup
mount --make-rshared /
ip link set lo up

cat >/run/containerd.toml <<END
version = 2
root = "$dir/containerd"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
END
containerd --config /run/containerd.toml </dev/null &
dockerd --host "unix://$dir/docker.sock" --data-root "$dir/data" --containerd /run/containerd/containerd.sock \
	--cgroup-parent "/$cgroup" --exec-opt native.cgroupdriver=cgroupfs </dev/null &
cat <&0 &
wait -n
