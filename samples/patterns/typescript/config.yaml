apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: patterns}
spec:
  tracing: {samplingRate: "1", zipkin: {endpointAddress: "http://localhost:9411/api/v2/spans"}}
  workflow:
    keys:
    - {name: deploy, key: input.environment}
    workflowConcurrencyLimits:
    - {name: deploy, perKey: {maxRunning: 1}}
