# A cluster has no default broker. Any other type works too, under the name that the app uses.
# Add each app that publishes or subscribes to the scopes.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: pubsub
spec:
  type: pubsub.redis
  version: v1
  metadata:
  - name: redisHost
    secretKeyRef: {name: shop, key: broker}
  - name: redisPassword
    secretKeyRef: {name: shop, key: brokerPassword}
scopes: [shop]
