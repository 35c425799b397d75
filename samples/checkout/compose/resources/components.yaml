apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.redis, version: v1, metadata: [{name: redisHost, value: "redis:6379"}]}
scopes: [shop, payment]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec: {type: state.postgresql, version: v2, metadata: [{name: connectionString, envRef: DATABASE}, {name: actorStateStore, value: "true"}]}
scopes: [shop, payment]
