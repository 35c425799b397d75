apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: patterns}
spec:
  tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://localhost:9411/api/v2/spans"}}
  workflow:
    activityRetries:
    - {name: send, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: release, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: refund, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: recall, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: check, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: buy, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: index, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    - {name: install, maxAttempts: 5, interval: 1m, maxInterval: 5m}
    keys:
    - {name: deploy, key: input.environment}
    workflowConcurrencyLimits:
    - {name: deploy, perKey: {maxRunning: 1}}
