#!/bin/bash
# Tests the programs for Windows in dist/windows_amd64 with wine. "make test-windows" builds
# them and runs this script.
set -euo pipefail
cd "$(dirname "$0")/../.."

for program in wine x86_64-w64-mingw32-as x86_64-w64-mingw32-ld; do
	if ! command -v $program >/dev/null; then
		echo "skipped: $program is not installed (Debian: apt-get install wine wine64 binutils-mingw-w64-x86-64)" >&2
		exit 0
	fi
done

folder=$(mktemp -d)
export WINEPREFIX=$folder/wine WINEDEBUG=-all
export PATH=$PATH:/usr/lib/wine
# shellcheck disable=SC2329 # called by trap
end() {
	wineserver -k || true
	wineserver -w || true
	rm -rf "$folder"
}
trap end EXIT

mkdir "$WINEPREFIX"
wineserver -p # keeps running, because starting takes seconds
wine wineboot --init >/dev/null 2>&1
# Go programs need this function, which wine 8 does not have. An older function does the
# same.
printf 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >"$folder/exports.def"
x86_64-w64-mingw32-as -o "$folder/empty.o" /dev/null
x86_64-w64-mingw32-ld -shared -e 0 -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll" "$folder/empty.o" "$folder/exports.def"

# Go removes folders with a function that wine 8 does not have. It has a fallback, but does
# not recognise the error code of wine.
removing=$(go env GOROOT)/src/internal/syscall/windows/at_windows.go
sed 's/^\t\tSTATUS_NOT_SUPPORTED:/\t\tSTATUS_NOT_SUPPORTED, NTStatus(0xC0000002):/' "$removing" >"$folder/at_windows.go"
printf '{"Replace": {"%s": "%s"}}' "$removing" "$folder/at_windows.go" >"$folder/overlay.json"

# The packages with most code for Windows. Tests of sockets are missing, because wine 8 has
# no unix domain sockets and does not report which process listens on a port.
GOOS=windows CGO_ENABLED=0 go test -count=1 -overlay "$folder/overlay.json" -exec wine \
	./pkg/system/atomicfile ./pkg/system/filelock ./pkg/system/home ./pkg/instances ./pkg/cli/iostreams ./pkg/cli/standalone/...

go test -tags wine -count=1 -timeout 10m "$@" ./test/windows
