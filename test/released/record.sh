#!/bin/sh
# Writes testdata with the programs of the released commit, and runs the tests against these programs.
#
#   test/released/record.sh [FOLDER]
#
# FOLDER has the programs, as "make build" writes them. Without it, the script builds them.
# Run it to record more, never to make a failing test pass.
set -eu
commit=0c7786f
here=$(cd "$(dirname "$0")" && pwd)
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git -C "$here/../.." archive $commit | tar -x -C "$source"
if [ $# -eq 0 ]; then
	make -C "$source" build COMMIT=$commit
	set -- "$source/bin"
fi
programs=$(cd "$1" && pwd)
cd "$here"
go test -count=1 . -record -programs "$programs" -source "$source"
