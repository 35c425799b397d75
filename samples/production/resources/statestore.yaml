apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
spec:
  type: state.sqlite    # becomes PostgreSQL, as in staging
  version: v1
  metadata:
  - {name: connectionString, value: statestore.db}
  - {name: actorStateStore, value: "true"}
  - {name: primaryEncryptionKey, secretKeyRef: {name: stateKey}}
  - {name: encryptActorState, value: "true"}
auth:
  secretStore: secrets
