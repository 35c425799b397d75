apiVersion: v1
data:
  migration.json: '{"version":1,"started":"2026-03-01T12:00:00Z","run":"CH5P4SWCZISD5YYZM76ZYDSF4V","done":"export","revision":4,"scope":"shop","folder":"testdata/cb4fee02/backup","jobs":"ce7e05ddf362d09581284c2510b9dd29df4f49463a77e3221a8d8dd73e2f18e9","apps":[{"namespace":"shop","id":"cart","move":"stop","why":"it
    runs workflows","actors":true,"workflows":true,"ready":true},{"namespace":"shop","id":"web","move":"roll","ready":true},{"namespace":"shop","id":"batch","move":"leave","why":"it
    is paused","unsure":true}]}'
kind: ConfigMap
metadata:
  labels:
    dapr.io/control-plane: migration
  name: dapr-migration
  namespace: dapr-system
