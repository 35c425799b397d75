#!/bin/sh
# make-version1.sh PROGRAMS: writes the journals first-run and second-run into the current folder.
# PROGRAMS is a folder with the programs of commit 0c7786f. Ports 16379 and 13500 must be free.
set -eu
out=$PWD dapr=$1/dapr
HOME=$(mktemp -d)
cd "$HOME"
"$dapr" init
mkdir resources
for type in state pubsub lock; do
	printf 'apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s.redis, version: v1, metadata: [{name: redisHost, value: "localhost:16379"}]}\n' \
		$type $type >resources/$type.yaml
done
cat >calls <<'END'
post() { curl -sS -H 'content-type: application/json' "localhost:13500/$1" -d "$2"; }
redis() { redis-cli -p 16379 "$@"; }
first() {
	post v1.0/state/state '[{"key": "cart", "value": "first"}]'
	post v1.0/state/state '[{"key": "gone", "value": 1}]'
	for n in 1 2 3; do post v1.0/publish/pubsub/orders "$n"; done
	redis XGROUP CREATE orders shop 0
	redis XREADGROUP GROUP shop shop COUNT 2 STREAMS orders '>'
	post v1.0-alpha1/lock/lock '{"resourceId": "door", "lockOwner": "me", "expiryInSeconds": 2000000000}'
	redis -n 3 RPUSH list a b
}
second() {
	post v1.0/state/state '[{"key": "cart", "value": "second", "etag": "1"}]'
	post v1.0/state/state '[{"key": "cart", "value": "refused", "etag": "1"}]'
	post v1.0/state/state/transaction '{"operations": [{"operation": "delete", "request": {"key": "gone"}},
		{"operation": "upsert", "request": {"key": "new", "value": 2, "options": {"concurrency": "first-write"}}}]}'
	post v1.0/state/state '[{"key": "short", "value": 1, "metadata": {"ttlInSeconds": "1"}}]'
	redis PFADD visitors a b c
	redis SADD lots 1 2 3 4 5 6 7 8 9
	redis SPOP lots 6
	redis SADD left $(redis SMEMBERS lots)
}
"$1"
END
for run in first second; do
	"$dapr" run --app-id shop --dapr-http-port 13500 --resources-path resources -- sh calls $run
	while redis-cli -p 16379 PING; do sleep 2; done
	cp .dapr/data/local/redis/16379 "$out/$run-run"
done
"$dapr" uninstall --all
