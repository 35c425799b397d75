#!/bin/bash
# build.sh COMMAND...: runs the demo's "go build -v", and reports its progress in place of the names of the packages.
# The build's other output and its exit code pass through. A build that has nothing to do prints nothing.
set -uo pipefail

tick='# tick'

# The linker prints nothing for minutes, so a timer adds lines to the output. A timeout of "read" cannot replace the
# timer, because the bash of macOS reports a timeout like the end of the input.
with_ticks() {
	# The last sleep outlives the build, and must not keep a pipe open.
	while sleep 15 >/dev/null; do echo "$tick" || break; done 2>/dev/null &
	local timer=$! status
	disown "$timer" # or bash would report the kill
	"$@" 2>&1
	status=$?
	kill "$timer" 2>/dev/null
	return $status
}

report() {
	local line packages=0 announced=
	while IFS= read -r line || [ -n "$line" ]; do
		[ -n "$announced" ] || echo "Building dapr, daprd and controlplane. The first build takes 5 to 18 minutes on 2 cores."
		announced=yes
		case $line in
		"$tick") printf '  still building after %d:%02d, packages compiled: %d\n' $((SECONDS / 60)) $((SECONDS % 60)) $packages ;;
		'' | *[[:space:]:]*) printf '%s\n' "$line" >&2 ;;
		*) packages=$((packages + 1)) ;;
		esac
	done
}

with_ticks "$@" | report
