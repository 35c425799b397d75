apiVersion: v1
data:
  migration.json: '{"version":1,"started":"2026-03-01T12:00:00Z","run":"GBSVYHJ4MES6HHKR3IV4OQOUYM","done":"export","revision":4,"scope":"shop","folder":"testdata/cf984108/backup","jobs":"e693f13b646261b739551662193d9ae7510de60484a2f60ce80206d342ceae05","apps":[{"namespace":"shop","id":"cart","move":"stop","why":"it
    runs workflows","actors":true,"workflows":true,"ready":true},{"namespace":"shop","id":"web","move":"roll","ready":true},{"namespace":"shop","id":"batch","move":"leave","why":"it
    is paused","unsure":true}]}'
kind: ConfigMap
metadata:
  labels:
    dapr.io/control-plane: migration
  name: dapr-migration
  namespace: dapr-system
