#!/bin/bash
# run.sh [COMMAND...]: starts a one-node Kubernetes cluster, runs COMMAND against
# it (smoke.sh when there is none) with KUBECONFIG set, and stops the cluster
# whatever happened. The cluster's programs are built once, and kept outside the
# checkout (see .ci/cache.sh). Several clusters can run at the same time.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=.ci/cache.sh
. "$here/../../.ci/cache.sh"

if [ "$(id -u)" != 0 ]; then
	echo "the cluster needs root: it makes namespaces and cgroups of its own" >&2
	exit 1
fi
for tool in containerd runc iptables ip nsenter unshare openssl curl; do
	command -v "$tool" >/dev/null || { echo "$tool is missing: run .ci/deps cluster" >&2; exit 1; }
done

build() { "$here/build.sh" "$folder"; }
cached cluster "$(go env GOVERSION && cd "$here" && cat build.sh ./*/go.* ./*/*.go ./*/*/*.go)" build
export KONE_BIN=$folder
KONE_DIR=$(mktemp -d "${TMPDIR:-/tmp}/kone.XXXXXX")
export KONE_DIR
KONE_PORT=${KONE_PORT:-$((16000 + RANDOM % 8000))}
export KONE_PORT KUBECONFIG=$KONE_DIR/kubeconfig

trap '"$here/down.sh"' EXIT
trap 'exit 130' INT TERM
"$here/up.sh"
"${@:-$here/smoke.sh}"
