#!/bin/bash
# Prepares the kernel for containers, and cleans up after them. The tests' Docker engine uses this script too.
#   host.sh enable-cgroups          makes all controllers available to new cgroups at the top of the hierarchy
#   host.sh remove-cgroups PATTERN  removes the cgroups at the top whose names match, once their processes have ended
#   host.sh load-bridge-filter      loads the module with which iptables sees the traffic on a bridge
# Run it outside the PID namespace of a node or an engine, from where the other processes cannot be moved.
set -euo pipefail
top=/sys/fs/cgroup

fail() { echo "$*" >&2; exit 1; }

# With cgroup v2, only the machine's root cgroup can both have processes and pass controllers to its children. In a
# container, the top is an ordinary cgroup with the container's processes, so these move to the leaf "init" first.
enable_cgroups() {
	local controllers pids pid error
	[ -e $top/cgroup.controllers ] || return 0 # cgroup v1 has a hierarchy for each controller
	controllers=$(sed -E 's/[^ ]+/+&/g' $top/cgroup.controllers)
	# A process that has not moved yet can start another, so one pass may not be enough.
	for _ in $(seq 50); do
		if [ -e $top/cgroup.type ]; then # the machine's root cgroup lacks this file
			mkdir -p $top/init || fail "$top is not writable: start the container with --privileged"
			mapfile -t pids <$top/cgroup.procs
			for pid in "${pids[@]}"; do
				echo "$pid" 2>/dev/null >$top/init/cgroup.procs || true # it may have ended
			done
		fi
		if error=$({ echo "$controllers" >$top/cgroup.subtree_control; } 2>&1); then return 0; fi
		sleep 0.1
	done
	fail "could not enable the controllers $controllers in $top: $error"
}

remove_cgroups() { # PATTERN
	local depth=2 groups error
	[ ! -e $top/cgroup.controllers ] || depth=1
	# The kernel needs a moment to end the processes of a PID namespace.
	for _ in $(seq 150); do
		# Another cluster's cgroups can vanish during the search.
		mapfile -t groups < <(find $top -ignore_readdir_race -mindepth $depth -maxdepth $depth -type d -name "$1")
		[ ${#groups[@]} -gt 0 ] || return 0
		error=$(find "${groups[@]}" -type d -delete 2>&1) || sleep 0.2
	done
	fail "could not remove the cgroups $1: $error"
}

# Without the module, a pod gets no response from a Service whose endpoint is on the same node.
load_bridge_filter() {
	[ ! -e /proc/sys/net/bridge/bridge-nf-call-iptables ] || return 0
	modprobe br_netfilter ||
		fail 'the cluster needs the kernel module br_netfilter: run "modprobe br_netfilter" on the host, or mount its /lib/modules into this container'
}

case $#:${1:-} in
1:enable-cgroups) enable_cgroups ;;
2:remove-cgroups) remove_cgroups "$2" ;;
1:load-bridge-filter) load_bridge_filter ;;
*) echo "usage: host.sh enable-cgroups | remove-cgroups PATTERN | load-bridge-filter" >&2; exit 2 ;;
esac
