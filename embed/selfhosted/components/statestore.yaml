# The state store of every app on this machine that names no other resources.
# It is kept in one file and shared by all of them; each sees its own keys.
# Delete this file, or change it, to use another one.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
spec:
  type: state.sqlite
  version: v1
  metadata:
  - name: connectionString
    value: {{ printf "%q" .StateDB }}
  # How long a write waits for another app's before it fails.
  - name: busyTimeout
    value: 10s
  # How often expired entries are deleted; they are never returned before that.
  - name: cleanupInterval
    value: 1h
  - name: actorStateStore
    value: "true"
