# An app whose sidecar has a memory limit. The test adds its subscriptions.
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: scans}
spec:
  type: pubsub.redis
  version: v1
  metadata:
    - {name: redisHost, value: "redis-master:6379"}
    - name: redisPassword
      secretKeyRef: {name: redis, key: redis-password}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: scanner}
spec:
  selector: {matchLabels: {app: scanner}}
  template:
    metadata:
      labels: {app: scanner}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: scanner
        dapr.io/app-port: "8080"
        dapr.io/sidecar-memory-limit: 256Mi
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: probe
          image: localhost/probe:1
          args: [backlog, ":8080"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
