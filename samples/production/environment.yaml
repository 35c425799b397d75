values:
  defaults:
    replicas: 2
    resources: {limits: {memory: 512Mi}}
    annotations:
      dapr.io/sidecar-cpu-request: 50m
      dapr.io/sidecar-memory-request: 128Mi
      dapr.io/sidecar-memory-limit: 256Mi
      dapr.io/api-token-secret: shop-passwords
  apps:
    orders: {host: shop.example.com}
