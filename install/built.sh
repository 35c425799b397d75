#!/bin/sh
# Stands in for "go build ... -o FILE PACKAGE" in goreleaser, and copies the program that make has
# built. So an archive has the same bytes as the CLI and the image, and nothing is linked twice.
set -eu
while [ "$1" != -o ]; do shift; done
mkdir -p "$(dirname "$2")"
cp "bin/${GOOS}_$GOARCH/$(basename "$2")" "$2"
