# The secrets of the apps. Git ignores their file, whose content is like {"stripe-key": "k1"}.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: secrets
spec:
  type: secretstores.local.file
  version: v1
  metadata:
  - name: secretsFile
    value: secrets.json
  - name: optional            # A fresh clone has no such file.
    value: "true"
