# Every field of a Configuration.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: everything
spec:
  httpPipeline:
    handlers:
    - name: cors
      type: middleware.http.cors
      selector:
        fields: [{field: path, value: /x}]
  appHttpPipeline:
    handlers: [{name: rate, type: middleware.http.ratelimit, version: v1}]
  tracing:
    samplingRate: "0.5"
    recordMessages: true
    stdout: true
    zipkin: {endpointAddress: "http://localhost:9411/api/v2/spans"}
    otel:
      protocol: grpc
      endpointAddress: localhost:4317
      isSecure: false
      headers: [{name: key, secretKeyRef: {name: otel, key: token}}]
      timeout: 10s
  metric:
    enabled: false
    rules:
    - name: dapr_http_server_request_count
      labels: [{name: path, regex: {"orders/TEST": "orders/.+"}}]
  metrics:
    enabled: true
    recordErrorCodes: true
    http: {increasedCardinality: false, pathMatching: ["/orders/{id}"], excludeVerbs: true}
    latencyDistributionBuckets: [1, 10, 100]
    workflow: {latencyDistributionBuckets: [1], latencyDistributionUnits: s}
  mtls:
    enabled: true
    workloadCertTTL: 1h
    allowedClockSkew: 5m
    sentryAddress: sentry:443
    controlPlaneTrustDomain: cluster.local
    tokenValidators: [{name: jwks, options: {source: file}}]
  secrets:
    scopes:
    - {storeName: local, defaultAccess: deny, allowedSecrets: [a], deniedSecrets: [b]}
  accessControl:
    defaultAction: deny
    trustDomain: td
    policies:
    - appId: nodeapp
      trustDomain: public
      namespace: shop
      defaultAction: allow
      operations: [{name: /op, httpVerb: [POST, GET], action: deny}]
  nameResolution:
    component: mdns
    version: v1
    configuration: {a: 1}
  features: [{name: HotReload, enabled: false}, {name: ActorStateTTL, enabled: true}]
  api:
    allowed: [{name: state, version: v1, protocol: http}]
    denied: [{name: bindings, version: v1}]
  components: {deny: [bindings.smtp, state.in-memory/v1]}
  logging: {apiLogging: {enabled: true, obfuscateURLs: true, omitHealthChecks: true}}
  wasm: {strictSandbox: true}
  workflow:
    maxConcurrentWorkflowInvocations: 1
    maxConcurrentActivityInvocations: 2
    globalMaxConcurrentWorkflowInvocations: 3
    globalMaxConcurrentActivityInvocations: 4
    workflowConcurrencyLimits: [{name: w, maxConcurrent: 5, maxRunning: 7, perKey: {maxRunning: 1}}]
    activityConcurrencyLimits: [{name: a, maxConcurrent: 6, dispatchMode: pull, rate: 600/1m, perKey: {maxConcurrent: 2, rate: 1/s}}]
    keys: [{name: w, key: input.tenant}]
    activityDispatchMode: hashed
    stateRetentionPolicy: {anyTerminal: 1h, completed: 2h, failed: 3h, terminated: 4h}
    onCodeMismatch: stall
    activityTimeout: 5m
    activityTimeouts: [{name: a, timeout: 30s}]
    activityRetries: [{name: a, maxAttempts: 3, interval: 2s, maxInterval: 1m, except: [Declined]}]
    onFailure: [{name: w, action: stall, except: [Rejected]}]
    readsAllEvents: [w]
    lifecycleEvents: {pubsubname: pubsub, topic: workflows, types: [completed, failed], workflows: [w], includePayloads: true}
