#!/bin/sh
# Replaces the dashboard's copy of dagre, which lays out the map, with the unchanged bundle of a version from npm:
#
#   test/dashboard/update-dagre.sh 3.1.3
#
# Then run "go test ./test/dashboard". The bundle includes @dagrejs/graphlib, which has the same licence.
set -eu
version=${1:?give the version of @dagrejs/dagre}
target=$(cd "$(dirname "$0")/../../pkg/cli/dashboard/assets/third_party/dagre" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
tar -xzf "$(npm pack --silent "@dagrejs/dagre@$version")"
cp package/dist/dagre.esm.js "$target/dagre.js"
cp package/LICENSE "$target/LICENSE"
echo "@dagrejs/dagre $version" >"$target/VERSION"
