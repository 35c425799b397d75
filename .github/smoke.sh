#!/bin/bash
# Checks the dapr in PATH, after "dapr init", on any system: state is saved, and expires in virtual time.
set -euo pipefail

if [ -z "${DAPR_TEST_URL:-}" ]; then
	exec dapr test --app-id smoke -- bash "$0"
fi

state=http://127.0.0.1:$DAPR_HTTP_PORT/v1.0/state/statestore
expect() { # VALUE
	local got
	got=$(curl -fsS "$state/coupon")
	[ "$got" = "$1" ] || { echo "the state is \"$got\", but should be \"$1\"" >&2; exit 1; }
}

curl -fsS "$state" -H 'Content-Type: application/json' -d '[{"key": "coupon", "value": 10, "metadata": {"ttlInSeconds": "86400"}}]'
expect 10
dapr test advance 25h
expect ''
