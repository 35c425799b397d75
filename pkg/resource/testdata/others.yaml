# The kinds beside Component and Configuration.
apiVersion: dapr.io/v1alpha1
kind: Subscription
metadata: {name: old}
spec: {topic: t, pubsubname: p, route: /orders, metadata: {rawPayload: "true"}, deadLetterTopic: dead, bulkSubscribe: {enabled: true, maxMessagesCount: 10}}
scopes: [a]
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: new}
spec:
  topic: t
  pubsubname: p
  routes:
    rules: [{match: 'event.type == "x"', path: /x}]
    default: /orders
---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: api}
spec:
  baseUrl: https://api.example.com
  headers: [{name: Accept, value: application/json}]
  clientTLS:
    rootCA: {value: pem}
    privateKey: {secretKeyRef: {name: tls, key: key}}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: r}
spec:
  policies:
    timeouts: {fast: 500ms}
    retries: {often: {policy: constant, duration: 1s, maxRetries: -1, matching: {httpStatusCodes: "500-599"}}}
    circuitBreakers: {cb: {maxRequests: 1, interval: 8s, timeout: 45s, trip: consecutiveFailures > 8}}
  targets:
    apps: {b: {timeout: fast, retry: often, circuitBreaker: cb, circuitBreakerCacheSize: 10}}
    actors: {Cat: {timeout: fast, circuitBreakerScope: both}}
    components: {statestore: {outbound: {retry: often}, inbound: {timeout: fast}}}
---
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: m}
spec: {endpoint: {stdio: {command: x}}}
---
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: w}
spec: {rules: [{callers: [{appID: a}], activities: [{name: b}]}]}
