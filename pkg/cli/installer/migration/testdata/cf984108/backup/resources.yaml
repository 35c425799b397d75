---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: x
  namespace: shop
spec:
  metadata:
  - name: redisHost
    value: redis:6379
  type: state.redis
  version: v1
