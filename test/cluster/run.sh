#!/bin/bash
# run.sh [COMMAND...]: starts a one-node Kubernetes cluster, runs COMMAND against
# it (smoke.sh when there is none) with KUBECONFIG set, and stops the cluster
# whatever happened. Several clusters can run at the same time.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)

if [ "$(id -u)" != 0 ]; then
	echo "the cluster needs root: it makes namespaces and cgroups of its own" >&2
	exit 1
fi
"$root/.ci/deps" cluster

export KONE_BIN=$root/.cache/cluster
KONE_DIR=$(mktemp -d "${TMPDIR:-/tmp}/kone.XXXXXX")
export KONE_DIR
KONE_PORT=${KONE_PORT:-$((16000 + RANDOM % 8000))}
export KONE_PORT KUBECONFIG=$KONE_DIR/kubeconfig

trap '"$here/down.sh"' EXIT
trap 'exit 130' INT TERM
"$here/up.sh"
"${@:-$here/smoke.sh}"
