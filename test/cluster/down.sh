#!/bin/bash
# Ends the cluster that up.sh started: killing the first process of the PID namespace
# ends every server and container, and the namespaces' mounts and links go with it.
set -uo pipefail
KONE_DIR=${KONE_DIR:-$PWD/run} KONE_PORT=${KONE_PORT:-16443}
for p in forward unshare; do
	[ -e "$KONE_DIR/$p.pid" ] || continue
	pid=$(cat "$KONE_DIR/$p.pid")
	[ -e "/proc/$pid/cmdline" ] || continue
	case "$(tr '\0' ' ' <"/proc/$pid/cmdline")" in
	*"knode forward"* | *node.sh*) kill -9 "$pid" 2>/dev/null ;;
	esac
done
init=$(cat "$KONE_DIR/init.pid" 2>/dev/null || echo 0)
for _ in $(seq 50); do
	if [ "$init" = 0 ] || ! kill -0 "$init" 2>/dev/null; then break; fi
	sleep 0.1
done
[ -e "$KONE_DIR/sysctl.saved" ] && while read -r f v; do echo "$v" > "$f"; done < "$KONE_DIR/sysctl.saved"
"$(dirname "$(readlink -f "$0")")/host.sh" remove-cgroups "kone-$KONE_PORT-*"
rm -rf "$KONE_DIR"
