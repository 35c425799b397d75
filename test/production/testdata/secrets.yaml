# The store of the secrets "database" and "stateKey".
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: secrets
spec:
  type: secretstores.local.file
  version: v1
  metadata:
  - name: secretsFile
    envRef: SECRETS_FILE
