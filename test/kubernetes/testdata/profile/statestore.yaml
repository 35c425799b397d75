apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
spec:
  type: state.postgresql
  version: v2
  metadata:
  - name: connectionString
    secretKeyRef: {name: shop, key: database}
  - name: actorStateStore
    value: "true"
  - name: primaryEncryptionKey
    secretKeyRef: {name: shop, key: stateKey}
  - name: encryptActorState
    value: "true"
scopes: [shop]
