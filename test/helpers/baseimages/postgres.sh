#!/bin/sh
# The entrypoint of the stand-in for PostgreSQL's image. It knows PGDATA, POSTGRES_PASSWORD, POSTGRES_USER and POSTGRES_DB.
set -eu
case $1 in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"

mkdir -p "$PGDATA"
if [ "$(id -u)" = 0 ]; then
	chown -R postgres "$PGDATA"
	exec /usr/local/bin/setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
	: "${POSTGRES_PASSWORD:?a new database needs the password of its superuser}"
	# initdb needs its user to have a name, and OpenShift chooses any number.
	id -un >/dev/null 2>&1 || echo "assigned:x:$(id -u):$(id -g)::/:/bin/sh" >>/etc/passwd
	user=${POSTGRES_USER:-postgres}
	database=${POSTGRES_DB:-$user}
	password=$(mktemp)
	printf '%s\n' "$POSTGRES_PASSWORD" >"$password"
	initdb --no-sync --encoding UTF8 --auth trust --username "$user" --pwfile "$password"
	rm "$password"
	# As in the original, only connections from other addresses than 127.0.0.1 need the password.
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
	echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
	[ "$database" = postgres ] || echo "CREATE DATABASE \"$database\"" | postgres --single postgres
fi
exec "$@"
