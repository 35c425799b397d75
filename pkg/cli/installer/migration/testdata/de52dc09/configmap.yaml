apiVersion: v1
data:
  migration.json: '{"version":1,"started":"2026-03-01T12:00:00Z","run":"5OF75EMOT7VXKH7IVXQIM55I7W","done":"export","revision":4,"scope":"shop","folder":"testdata/de52dc09/backup","jobs":"e31fdc3399f04df62183659b4e7445aa4544e7df1fcedd6944c1d201c97f7750","apps":[{"namespace":"shop","id":"cart","move":"stop","why":"it
    runs workflows","actors":true,"workflows":true,"ready":true},{"namespace":"shop","id":"web","move":"roll","ready":true},{"namespace":"shop","id":"batch","move":"leave","why":"it
    is paused","unsure":true}]}'
kind: ConfigMap
metadata:
  labels:
    dapr.io/control-plane: migration
  name: dapr-migration
  namespace: dapr-system
