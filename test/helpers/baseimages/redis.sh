#!/bin/sh
# The entrypoint of the stand-in for Redis's image.
set -eu
case $1 in -*) set -- redis-server "$@" ;; esac
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
	chown -R redis .
	exec /usr/local/bin/setpriv --reuid redis --regid redis --clear-groups "$@"
fi
exec "$@"
