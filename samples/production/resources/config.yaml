apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: shop
spec:
  features:
  - {name: WorkflowHistorySigning, enabled: true}
  metrics:
    http:
      increasedCardinality: false
      pathMatching: ["/orders", "/orders/{id}", "/orders/{id}/approve", "/charges/{id}", "/sales", "/invoices/{id}"]
  workflow:
    activityRetries:
    - {maxAttempts: 20, interval: 1s, maxInterval: 5m}
    stateRetentionPolicy: {completed: 168h, terminated: 720h}
