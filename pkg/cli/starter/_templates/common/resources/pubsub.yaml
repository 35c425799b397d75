# The topics of the apps, in the broker that "dapr run" starts.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: pubsub
spec:
  type: pubsub.jetstream
  version: v1
  metadata:
  - name: natsURL
    value: local://broker
  - name: streamName
    value: topics
  - name: name                # The placeholder keeps the topics apart from those of other projects.
    value: "{namespace}"
