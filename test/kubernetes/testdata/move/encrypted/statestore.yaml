# A self-hosted store with the cluster's key.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.sqlite
  version: v1
  metadata:
    - {name: connectionString, envRef: DATABASE_FILE}
    - {name: actorStateStore, value: "true"}
    - {name: primaryEncryptionKey, secretKeyRef: {name: STATE_KEY}}
    - {name: encryptActorState, value: "true"}
auth: {secretStore: variables}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: variables}
spec: {type: secretstores.local.env, version: v1}
