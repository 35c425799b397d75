apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: example}
spec:
  type: state.redis
  version: v1
  ignoreErrors: true
  initTimeout: 1m30s
  metadata:
    - {name: redisHost, value: "redis:6379"}
    - {name: enableTLS, value: true}
    - {name: maxRetries, value: 3}
    - {name: redisPassword, secretKeyRef: {name: redis, key: password}}
    - {name: other, envRef: OTHER}
auth: {secretStore: kubernetes}
scopes: [nodeapp]
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: routed}
spec: {type: middleware.http.routeralias}
---
# refused: want "category.driver", such as "state.redis"; the categories are binarystore, bindings
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: a}
spec: {type: statee.redis}
---
# refused: want "category.driver"
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: a}
spec: {type: state}
---
# refused: spec.type: Required value
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: a}
spec: {}
---
# refused: unknown field "spec.metdata"
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: a}
spec:
  type: state.redis
  metdata: []
---
# refused: spec.metadata[1]: Duplicate value
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: a}
spec:
  type: state.redis
  metadata: [{name: redisHost, value: a}, {name: redisHost, value: b}]
---
# refused: spec.initTimeout in body should match
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: a}
spec: {type: state.redis, initTimeout: soon}
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: all}
spec:
  httpPipeline: {handlers: [{name: a, type: middleware.http.oauth2, version: v1, selector: {fields: [{field: f, value: v}]}}]}
  appHttpPipeline: {handlers: [{name: a, type: middleware.http.uppercase}]}
  tracing:
    samplingRate: "0.5"
    stdout: true
    zipkin: {endpointAddress: "http://zipkin:9411/api/v2/spans"}
    otel: {protocol: grpc, endpointAddress: "otel:4317", isSecure: false, timeout: 10s, headers: [{name: h, value: v}, {name: s, secretKeyRef: {name: token}}]}
  metric: {enabled: true}
  metrics:
    enabled: true
    recordErrorCodes: true
    http: {increasedCardinality: true, pathMatching: ["/orders/{id}"], excludeVerbs: true}
    rules: [{name: m, labels: [{name: l, regex: {"orders/": "orders/.+"}}]}]
    latencyDistributionBuckets: [1, 10, 100]
    workflow: {latencyDistributionBuckets: [1], latencyDistributionUnits: ms}
  mtls:
    enabled: true
    workloadCertTTL: 24h
    allowedClockSkew: 15m
    sentryAddress: dapr-sentry:443
    controlPlaneTrustDomain: cluster.local
    tokenValidators: [{name: jwks, options: {source: "https://j", minRefreshInterval: 1m}}]
  secrets: {scopes: [{storeName: kubernetes, defaultAccess: deny, allowedSecrets: [a], deniedSecrets: [b]}]}
  accessControl:
    defaultAction: Deny
    trustDomain: public
    policies:
      - {appId: a, defaultAction: deny, trustDomain: public, namespace: default, operations: [{name: /neworder, httpVerb: [POST], action: allow}]}
  nameResolution: {component: consul, version: v1, configuration: {client: {address: "consul:8500"}}}
  features: [{name: HotReload, enabled: true}]
  api: {allowed: [{name: state, version: v1.0, protocol: http}], denied: [{name: invoke, version: v1.0}]}
  components: {deny: [bindings.smtp, state.redis/v1]}
  logging: {apiLogging: {enabled: true, obfuscateURLs: true, omitHealthChecks: true}}
  wasm: {strictSandbox: true}
  workflow:
    maxConcurrentWorkflowInvocations: 1
    maxConcurrentActivityInvocations: 2
    globalMaxConcurrentWorkflowInvocations: 3
    globalMaxConcurrentActivityInvocations: 4
    workflowConcurrencyLimits: [{name: w, maxConcurrent: 1, maxRunning: 2, perKey: {maxRunning: 1}}]
    activityConcurrencyLimits: [{name: a, maxConcurrent: 1}, {name: b, dispatchMode: pull}, {name: c, rate: 600/1m, perKey: {maxConcurrent: 2, rate: 1/s}}]
    keys: [{name: w, key: input.tenant}]
    activityDispatchMode: hashed
    stateRetentionPolicy: {anyTerminal: 1h, completed: 2h, failed: 720h, terminated: 0s}
    onCodeMismatch: stall
    activityTimeout: 5m
    activityTimeouts: [{name: a, timeout: 30s}]
    activityRetries: [{name: a, maxAttempts: 3, interval: 2s, maxInterval: 1m, except: [Declined]}]
    onFailure: [{name: w, action: stall, except: [Rejected]}]
    readsAllEvents: [w]
    lifecycleEvents: {pubsubname: pubsub, topic: workflows, types: [completed, failed], workflows: [w], includePayloads: true}
---
# refused: spec.accessControl.defaultAction in body should match
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: a}
spec: {accessControl: {defaultAction: refuse}}
---
# refused: spec.secrets.scopes[1]: Duplicate value
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: a}
spec: {secrets: {scopes: [{storeName: a}, {storeName: a}]}}
---
# refused: spec.tracing.samplingRate
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: a}
spec: {tracing: {samplingRate: all}}
---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec:
  pubsubname: pubsub
  topic: orders
  routes:
    default: /orders
    rules:
      - {match: event.type == "a", path: /a}
      - {match: event.type == "b", invokeActor: {type: Cart, method: add, id: event.data.user, input: event.data.item}}
      - {match: event.type == "c", raiseEvent: {name: approval, id: event.data.order, input: event.data.by}}
      - {startWorkflow: {name: order, id: event.data.id, input: event.data}}
  metadata: {rawPayload: "true"}
  deadLetterTopic: dead
  bulkSubscribe: {enabled: true, maxMessagesCount: 10, maxAwaitDurationMs: 100}
scopes: [nodeapp]
---
# refused: spec.routes: Required value
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: pubsub, topic: orders}
---
# refused: unknown field "spec.route"
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: pubsub, topic: orders, route: /orders, routes: {}}
---
apiVersion: dapr.io/v1alpha1
kind: Subscription
metadata: {name: orders}
spec:
  pubsubname: pubsub
  topic: orders
  route: /orders
  metadata: {rawPayload: "true"}
  deadLetterTopic: dead
  bulkSubscribe: {enabled: true}
scopes: [nodeapp]
---
# refused: spec.pubsubname in body should be at least 1 chars long
apiVersion: dapr.io/v1alpha1
kind: Subscription
metadata: {name: orders}
spec: {pubsubname: "", topic: orders, route: /orders}
---
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: r}
spec:
  policies:
    timeouts: {general: 5s}
    retries:
      often: {policy: constant, duration: 5s, maxRetries: -1, matching: {httpStatusCodes: "429,500-599", gRPCStatusCodes: "1-4,8"}}
      slower: {policy: exponential, maxInterval: 15s, maxRetries: 10}
    circuitBreakers:
      breaker: {maxRequests: 1, interval: 8s, timeout: 45s, trip: consecutiveFailures > 8}
  targets:
    apps: {a: {timeout: general, retry: often, circuitBreaker: breaker, circuitBreakerCacheSize: 10}}
    actors: {t: {timeout: general, circuitBreakerScope: both, circuitBreakerCacheSize: 5000}}
    components: {statestore: {outbound: {timeout: general, retry: often}, inbound: {circuitBreaker: breaker}}}
scopes: [nodeapp]
---
# refused: spec.policies.retries.often.policy
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: r}
spec: {policies: {retries: {often: {policy: linear}}}}
---
# refused: spec.policies.retries.often.maxRetries
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: r}
spec: {policies: {retries: {often: {policy: constant, maxRetries: -2}}}}
---
# refused: spec.policies.timeouts.general
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: r}
spec: {policies: {timeouts: {general: "5"}}}
---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: h}
spec:
  baseUrl: https://api.example.com/v1
  headers: [{name: Accept-Language, value: en}, {name: Authorization, secretKeyRef: {name: token}}]
  clientTLS:
    rootCA: {secretKeyRef: {name: tls, key: ca.crt}}
    certificate: {value: PEM}
    privateKey: {secretKeyRef: {name: tls, key: tls.key}}
    renegotiation: OnceAsClient
auth: {secretStore: kubernetes}
scopes: [nodeapp]
---
# refused: spec.baseUrl in body should match
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: h}
spec: {baseUrl: api.example.com}
---
# refused: spec.clientTLS.renegotiation
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: h}
spec: {baseUrl: "https://a", clientTLS: {renegotiation: Always}}
---
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: m}
spec:
  endpoint:
    streamableHTTP:
      url: https://mcp.example.com
      protocolVersion: "2025-06-18"
      timeout: 30s
      headers: [{name: h, value: v}]
      auth:
        secretStore: kubernetes
        oauth2: {issuer: "https://i", audience: a, scopes: [s], clientID: c, secretKeyRef: {name: s, key: k}}
        spiffe: {jwt: {header: Authorization, headerValuePrefix: "Bearer ", audience: a}}
  middleware:
    beforeCallTool: [{workflow: {workflowName: w, appID: a}, mutate: true}]
    afterListTools: [{workflow: {workflowName: w}}]
  catalog: {displayName: d, description: d, owner: {team: t, contact: c}, tags: [a], links: {docs: "https://d"}}
  ignoreErrors: true
scopes: [nodeapp]
---
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: m}
spec: {endpoint: {stdio: {command: npx, args: [server], env: [{name: A, value: b}]}}}
---
# refused: give exactly one of streamableHTTP, sse and stdio
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: m}
spec: {endpoint: {stdio: {command: npx}, sse: {url: "https://a"}}}
---
# refused: give exactly one of streamableHTTP, sse and stdio
apiVersion: dapr.io/v1alpha1
kind: MCPServer
metadata: {name: m}
spec: {endpoint: {}}
---
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: w}
spec:
  rules:
    - callers: [{appID: a}]
      workflows: [{name: "order-*", operations: [schedule, get]}]
      activities: [{name: charge}]
scopes: [nodeapp]
---
# refused: Unsupported value: "start"
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: w}
spec: {rules: [{callers: [{appID: a}], workflows: [{name: w, operations: [start]}]}]}
---
# refused: spec.rules[0].callers in body should have at least 1 items
apiVersion: dapr.io/v1alpha1
kind: WorkflowAccessPolicy
metadata: {name: w}
spec: {rules: [{callers: []}]}
