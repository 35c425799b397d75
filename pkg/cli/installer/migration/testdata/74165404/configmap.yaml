apiVersion: v1
data:
  migration.json: '{"version":1,"started":"2026-03-01T12:00:00Z","run":"QGVAP5QGCLTYD4CLFYDOKJBLLC","done":"export","revision":4,"scope":"shop","folder":"testdata/74165404/backup","jobs":"61ec3748424ab4481bc922fd86e93d7316c97f6dd68c3cd0fd712e1d96b198fa","apps":[{"namespace":"shop","id":"cart","move":"stop","why":"it
    runs workflows","actors":true,"workflows":true,"ready":true},{"namespace":"shop","id":"web","move":"roll","ready":true},{"namespace":"shop","id":"batch","move":"leave","why":"it
    is paused","unsure":true}]}'
kind: ConfigMap
metadata:
  labels:
    dapr.io/control-plane: migration
  name: dapr-migration
  namespace: dapr-system
