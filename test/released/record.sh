#!/bin/sh
# Records what a new release serves and stores, and runs the tests against its programs.
#
#   test/released/record.sh COMMIT [FOLDER]
#
# FOLDER has the programs of the commit, as "make build" writes them. Without it, the script builds them.
# It replaces testdata/COMMIT, and adds to the lists in testdata.
# Run it only for the newest release, which has all that the tests request, and never to make a failing test pass.
set -eu
commit=${1:?name the commit of the newest release}
shift
here=$(cd "$(dirname "$0")" && pwd)
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git -C "$here/../.." archive "$commit" | tar -x -C "$source"
if [ $# -eq 0 ]; then
	make -C "$source" build COMMIT="$commit"
	set -- "$source/bin"
fi
programs=$(cd "$1" && pwd)
cd "$here"
mkdir -p "testdata/$commit"
go test -vet=off -count=1 -timeout 30m . -record "$commit" -programs "$programs" -source "$source"
