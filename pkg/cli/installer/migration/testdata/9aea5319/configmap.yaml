apiVersion: v1
data:
  migration.json: '{"version":1,"started":"2026-03-01T12:00:00Z","run":"7KYMRRYF2HKZ22YEFUFKLHLPNV","done":"export","revision":4,"scope":"shop","folder":"testdata/9aea5319/backup","jobs":"950c26c419eb9396f1c5e0e46a9954b5a1b6dce9d10a117cb7449d9ab3a6e604","apps":[{"namespace":"shop","id":"cart","move":"stop","why":"it
    runs workflows","actors":true,"workflows":true,"ready":true},{"namespace":"shop","id":"web","move":"roll","ready":true},{"namespace":"shop","id":"batch","move":"leave","why":"it
    is paused","unsure":true}]}'
kind: ConfigMap
metadata:
  labels:
    dapr.io/control-plane: migration
  name: dapr-migration
  namespace: dapr-system
