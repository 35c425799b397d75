#!/bin/bash
# Runs the tests of single packages for Windows. "make test-windows" starts this script through with.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=$EMULATED_DRIVE

# Go removes folders with a function that wine 8 does not have. It has a fallback, but does
# not recognise the error code of wine.
removing=$(go env GOROOT)/src/internal/syscall/windows/at_windows.go
sed 's/^\t\tSTATUS_NOT_SUPPORTED:/\t\tSTATUS_NOT_SUPPORTED, NTStatus(0xC0000002):/' "$removing" >"$folder/at_windows.go"
printf '{"Replace": {"%s": "%s"}}' "$removing" "$folder/at_windows.go" >"$folder/overlay.json"

# The packages with most code for Windows. Tests of sockets are missing, because wine 8 has
# no unix domain sockets and does not report which process listens on a port.
GOOS=windows CGO_ENABLED=0 go test -count=1 -overlay "$folder/overlay.json" -exec wine \
	./pkg/system/atomicfile ./pkg/system/filelock ./pkg/system/environ ./pkg/protocol/instances ./pkg/cli/iostreams \
	./pkg/cli/{layout,sidecarapi} ./pkg/cli/machine/{apps,install,local,logs,process,runner}
