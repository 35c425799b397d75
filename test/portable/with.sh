#!/bin/bash
# with.sh TARGET COMMAND...: runs the command where the programs of TARGET work: windows_amd64 with Wine, and
# linux_arm64 with qemu-user. It changes nothing outside a temporary folder. ".ci/deps windows arm64" installs both.
set -euo pipefail

export EMULATED_TARGET=$1
shift
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
export EMULATED_DRIVE=$folder

with_wine() {
	export WINEPREFIX=$folder/wine WINEDEBUG=-all PATH=$PATH:/usr/lib/wine
	EMULATED_DRIVE=$WINEPREFIX/drive_c
	trap 'wineserver -k || true; wineserver -w || true; rm -rf "$folder"' EXIT
	mkdir "$WINEPREFIX"
	wineserver -p # keeps running, because starting takes seconds
	wine wineboot --init >/dev/null 2>&1
	# Go programs need this function, which wine 8 does not have. An older function does the same.
	printf 'EXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >"$folder/exports.def"
	x86_64-w64-mingw32-as -o "$folder/empty.o" /dev/null
	x86_64-w64-mingw32-ld -shared -e 0 -o "$EMULATED_DRIVE/windows/system32/bcryptprimitives.dll" "$folder/empty.o" "$folder/exports.def"
	"$@"
}

# dapr starts further programs, so the kernel must know the emulator. Unless it does, the command gets a user
# namespace with a binfmt_misc of its own.
with_qemu() {
	if grep -qsx enabled /proc/sys/fs/binfmt_misc/qemu-aarch64; then
		"$@"
		return
	fi
	unshare --user --map-root-user --mount sh -ec '
		mount -t binfmt_misc none /proc/sys/fs/binfmt_misc || { echo "this needs Linux 6.7 or later, or qemu-aarch64 in binfmt_misc" >&2; exit 1; }
		cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
		exec "$@"' sh "$@"
}

case $EMULATED_TARGET in
"$(go env GOHOSTOS)_$(go env GOHOSTARCH)") "$@" ;;
windows_amd64) with_wine "$@" ;;
linux_arm64) with_qemu "$@" ;;
*)
	echo "cannot run the programs of $EMULATED_TARGET: use linux_arm64, windows_amd64 or the platform of this machine" >&2
	exit 2
	;;
esac
