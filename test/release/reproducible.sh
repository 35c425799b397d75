#!/bin/bash
# reproducible.sh [PLATFORM]: builds the release of the current commit twice, in different
# folders, and compares all files. The default PLATFORM is that of this machine. With
# FRESH=1, the second build uses an empty cache, which takes some minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."

target=${1:-$(go env GOOS)_$(go env GOARCH)}
work=$(mktemp -d)
trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT

build() { # FOLDER [VARIABLE=VALUE]...
	local folder=$work/$1
	shift
	git clone --quiet --no-hardlinks . "$folder"
	if ! env "$@" make -C "$folder" release-snapshot TARGET="$target" >"$folder.log" 2>&1; then
		cat "$folder.log" >&2
		exit 1
	fi
}

build first
# Archives store times in seconds: the second build must have another time.
sleep 1
if [ "${FRESH:-}" = 1 ]; then
	build second/deeper GOCACHE="$work/gocache"
else
	build second/deeper
fi

# checksums.txt contains the hashes of all files.
if ! diff "$work/first/dist/checksums.txt" "$work/second/deeper/dist/checksums.txt"; then
	echo "not reproducible: two builds of one commit differ in the files above" >&2
	exit 1
fi
find "$work/first/dist" -maxdepth 1 -name '*.tar.gz' -o -maxdepth 1 -name '*.zip' -o -maxdepth 1 -name '*.deb' -o -maxdepth 1 -name '*.rpm' |
	while read -r file; do cmp "$file" "$work/second/deeper/dist/$(basename "$file")"; done
echo "reproducible: two builds of $(git rev-parse --short HEAD) for $target gave the same $(wc -l <"$work/first/dist/checksums.txt") files"
