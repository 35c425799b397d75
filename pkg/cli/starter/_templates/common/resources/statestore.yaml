# The state of the apps, with their actors and workflows. "dapr reset" deletes the file.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
spec:
  type: state.sqlite
  version: v1
  metadata:
  - name: connectionString
    value: .dapr/project/statestore.db
  - name: busyTimeout         # how long a write waits for that of another app
    value: 10s
  - name: cleanupInterval     # how often expired keys are deleted
    value: 1h
  - name: actorStateStore
    value: "true"
