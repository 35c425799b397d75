apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
spec:
  type: state.postgresql
  version: v2
  metadata:
  - name: connectionString
    secretKeyRef: {name: database}
  - name: actorStateStore
    value: "true"
  - name: primaryEncryptionKey
    secretKeyRef: {name: stateKey}
  - name: encryptActorState
    value: "true"
auth:
  secretStore: secrets
