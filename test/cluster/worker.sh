#!/bin/bash
# worker.sh add|remove 2|3: changes the workers of a running cluster, which are named node2 and node3.
#   add     starts a worker in namespaces of its own, with the images in $KONE_DIR/images, and waits until it is ready
#   remove  unplugs a worker and then kills its processes, so that no peer is told. Its Node stays in the API server
# A worker's namespaces lie inside those of the first node, so down.sh ends it too.
set -euo pipefail
here=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
export KONE_BIN=${KONE_BIN:-$PWD/bin} KONE_DIR=${KONE_DIR:-$PWD/run} KONE_PORT=${KONE_PORT:-16443}
# shellcheck source=test/cluster/parts.sh
. "$here/parts.sh"
worker=node${2:-} folder=$KONE_DIR/node${2:-}

# Runs in the first node.
add() {
	[ ! -e "$folder" ] || { echo "$worker exists: remove it first" >&2; exit 1; }
	mkdir -p "$folder/log"
	# The namespace gets its cable before the worker's first process starts.
	ip netns add "$worker"
	ip link add "$worker" master kone0 up type veth peer name eth0 netns "$worker"
	setsid nsenter --net="/run/netns/$worker" unshare --mount --pid --uts --fork --kill-child=SIGKILL --mount-proc --propagation private \
		bash "$here/worker.sh" first-process "$1" </dev/null >"$folder/log/node.log" 2>&1 &
	local parent=$!
	wait_until_ready "$worker" || { tail -20 "$folder"/log/*.log >&2; exit 1; }
	pgrep -P $parent > "$folder/init.pid"
	cat > "$folder/in-node" <<X
#!/bin/sh
# runs a command inside the worker's namespaces: in-node COMMAND...
exec "$KONE_DIR/in-node" nsenter -t $(cat "$folder/init.pid") -n -m -p -u "\$@"
X
	chmod +x "$folder/in-node"
}

# Runs in the first node.
remove() {
	local init
	init=$(cat "$folder/init.pid")
	ip link delete "$worker"
	ip netns delete "$worker"
	kill -9 "$init"
	while kill -0 "$init" 2>/dev/null; do sleep 0.1; done
	rm -rf "$folder"
}

first_process() {
	be_node "$1" "$worker" "$folder"
	join_network eth0
	start_containerd
	import_images "$KONE_DIR"/images/*.tar
	start_kubelet_and_proxy
	reap
}

case ${1:-}:${2:-} in
add:[23] | remove:[23]) exec "$KONE_DIR/in-node" "$here/worker.sh" "$1-inside" "$2" ;;
add-inside:*) add "$2" ;;
remove-inside:*) remove ;;
first-process:*) first_process "$2" ;;
*) echo "usage: worker.sh add|remove 2|3" >&2; exit 2 ;;
esac
