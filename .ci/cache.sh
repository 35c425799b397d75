# shellcheck shell=bash
# Keeps built and downloaded tools outside the checkout, so that a clean checkout finds them.
# Scripts include this file. It is safe to delete the folder between two runs.

tool_cache=${XDG_CACHE_HOME:-$HOME/.cache}/dapr-tools

# cached NAME KEY COMMAND...: sets $folder to the folder for NAME and KEY. Unless an earlier run has
# filled it, COMMAND must create $folder. KEY is a text with all that the content depends on, such as
# versions, so that an outdated tool is never used.
cached() {
	local old
	# Python's and conda's scripts contain their own path.
	folder=$tool_cache/$1-$(echo "$tool_cache $(uname -sm) $2" | cksum | cut -d ' ' -f 1)
	shift 2
	mkdir -p "$tool_cache"
	(
		if command -v flock >/dev/null; then flock 9; fi # another checkout may be filling it
		if [ ! -e "$folder/.complete" ]; then
			rm -rf "$folder"
			"$@" </dev/null 9>&- # callers have "set -e", so a failure ends here
		fi
		touch "$folder/.complete"
	) 9>"$folder.lock"
	# Remove what no run has used for a month.
	find "$tool_cache" -mindepth 2 -maxdepth 2 -name .complete -mtime +30 | while read -r old; do
		rm -rf "${old%/*}" "${old%/*}.lock"
	done
}
