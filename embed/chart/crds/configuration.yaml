apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: configurations.dapr.io
  labels:
    app.kubernetes.io/part-of: dapr
spec:
  group: dapr.io
  scope: Namespaced
  names:
    kind: Configuration
    listKind: ConfigurationList
    plural: configurations
    singular: configuration
    categories: [all, dapr]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: How a sidecar, or the control plane, is to work.
          type: object
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              properties:
                httpPipeline: &pipeline
                  description: Middleware that calls to the sidecar pass, or with appHttpPipeline its calls to the app, outermost first.
                  type: object
                  properties:
                    handlers:
                      type: array
                      items:
                        type: object
                        required: [name, type]
                        properties:
                          name: {type: string, minLength: 1}
                          type: {type: string, minLength: 1}
                          version: {type: string}
                          selector:
                            type: object
                            properties:
                              fields:
                                type: array
                                items:
                                  type: object
                                  required: [field, value]
                                  properties:
                                    field: {type: string}
                                    value: {type: string}
                appHttpPipeline: *pipeline
                tracing:
                  type: object
                  properties:
                    samplingRate:
                      description: 'The traced share of requests, from "0" to "1".'
                      type: string
                      pattern: '^[0-9]*([.][0-9]+)?$'
                    recordMessages: {type: boolean}
                    stdout: {type: boolean}
                    zipkin:
                      type: object
                      properties:
                        endpointAddress: {type: string}
                    otel:
                      type: object
                      properties:
                        protocol:
                          type: string
                          pattern: '^(?i:grpc|http)?$'
                        endpointAddress: {type: string}
                        isSecure: {type: boolean}
                        timeout: &duration
                          type: string
                          pattern: '^(0|([0-9]+w)?([0-9]+d)?([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))*|[Pp]([0-9]+[WwDd])*([Tt]([0-9]+([.][0-9]+)?[HhMmSs])*)?)$'
                        headers:
                          type: array
                          items:
                            type: object
                            required: [name]
                            properties:
                              name: {type: string, minLength: 1}
                              value: {x-kubernetes-preserve-unknown-fields: true}
                              envRef: {type: string}
                              secretKeyRef:
                                type: object
                                required: [name]
                                properties:
                                  name: {type: string, minLength: 1}
                                  key: {type: string}
                metric: &metric
                  description: How metrics are recorded.
                  type: object
                  properties:
                    enabled: {type: boolean}
                    recordErrorCodes: {type: boolean}
                    http:
                      type: object
                      properties:
                        increasedCardinality: {type: boolean}
                        pathMatching:
                          type: array
                          items: {type: string}
                        excludeVerbs: {type: boolean}
                    rules:
                      type: array
                      items:
                        type: object
                        required: [name, labels]
                        properties:
                          name: {type: string, minLength: 1}
                          labels:
                            type: array
                            items:
                              type: object
                              required: [name, regex]
                              properties:
                                name: {type: string, minLength: 1}
                                regex:
                                  description: New values, each with the pattern of the values it replaces.
                                  type: object
                                  additionalProperties: {type: string}
                    latencyDistributionBuckets:
                      description: In milliseconds.
                      type: array
                      items: {type: integer, minimum: 0}
                    workflow:
                      type: object
                      properties:
                        latencyDistributionBuckets:
                          type: array
                          items: {type: integer, minimum: 0}
                        latencyDistributionUnits: {type: string}
                metrics: *metric
                mtls:
                  type: object
                  properties:
                    enabled: {type: boolean}
                    workloadCertTTL: *duration
                    allowedClockSkew: *duration
                    sentryAddress: {type: string}
                    controlPlaneTrustDomain: {type: string}
                    tokenValidators:
                      type: array
                      items:
                        type: object
                        required: [name]
                        properties:
                          name:
                            type: string
                            pattern: '^(?i:jwks|kubernetes)$'
                          options:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                secrets:
                  description: Which secrets the app may read.
                  type: object
                  properties:
                    scopes:
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [storeName]
                      items:
                        type: object
                        required: [storeName]
                        properties:
                          storeName: {type: string, minLength: 1}
                          defaultAccess:
                            type: string
                            pattern: '^(?i:allow|deny)?$'
                          allowedSecrets:
                            description: When not empty, the only ones that may be read.
                            type: array
                            items: {type: string}
                          deniedSecrets:
                            type: array
                            items: {type: string}
                accessControl:
                  description: Which apps may invoke this one.
                  type: object
                  properties:
                    defaultAction:
                      type: string
                      pattern: '^(?i:allow|deny)?$'
                    trustDomain: {type: string}
                    policies:
                      type: array
                      items:
                        type: object
                        required: [appId]
                        properties:
                          appId: {type: string, minLength: 1}
                          defaultAction:
                            type: string
                            pattern: '^(?i:allow|deny)?$'
                          trustDomain: {type: string}
                          namespace: {type: string}
                          operations:
                            type: array
                            items:
                              type: object
                              required: [name, action]
                              properties:
                                name: {type: string, minLength: 1}
                                httpVerb:
                                  type: array
                                  items: {type: string}
                                action:
                                  type: string
                                  pattern: '^(?i:allow|deny)?$'
                nameResolution:
                  type: object
                  properties:
                    component: {type: string}
                    version: {type: string}
                    configuration: {x-kubernetes-preserve-unknown-fields: true}
                features:
                  type: array
                  items:
                    type: object
                    required: [name, enabled]
                    properties:
                      name: {type: string, minLength: 1}
                      enabled: {type: boolean}
                api:
                  description: Which groups of the sidecar's API are served.
                  type: object
                  properties:
                    allowed: &rules
                      type: array
                      items:
                        type: object
                        required: [name]
                        properties:
                          name: {type: string, minLength: 1}
                          version: {type: string}
                          protocol:
                            type: string
                            pattern: '^(?i:http|grpc)?$'
                    denied: *rules
                components:
                  type: object
                  properties:
                    deny:
                      description: 'Types that must not be loaded, as "type" or "type/version".'
                      type: array
                      items: {type: string}
                logging:
                  type: object
                  properties:
                    apiLogging:
                      type: object
                      properties:
                        enabled: {type: boolean}
                        obfuscateURLs: {type: boolean}
                        omitHealthChecks: {type: boolean}
                wasm:
                  type: object
                  properties:
                    strictSandbox: {type: boolean}
                workflow:
                  type: object
                  properties:
                    maxConcurrentWorkflowInvocations: {type: integer, format: int32, minimum: 0}
                    maxConcurrentActivityInvocations: {type: integer, format: int32, minimum: 0}
                    globalMaxConcurrentWorkflowInvocations: {type: integer, format: int32, minimum: 0}
                    globalMaxConcurrentActivityInvocations: {type: integer, format: int32, minimum: 0}
                    workflowConcurrencyLimits:
                      type: array
                      items:
                        type: object
                        required: [name]
                        anyOf: [{required: [maxConcurrent]}, {required: [maxRunning]}, {required: [perKey]}]
                        properties:
                          name: {type: string, minLength: 1}
                          maxConcurrent: {type: integer, format: int32, minimum: 1}
                          maxRunning: &maxRunning
                            description: How many instances may have started and not ended. Further ones wait as PENDING.
                            type: integer
                            format: int32
                            minimum: 1
                          perKey:
                            description: Limits the instances with the same key. The workflow needs an item in keys.
                            type: object
                            required: [maxRunning]
                            properties:
                              maxRunning: *maxRunning
                    activityDispatchMode: &dispatchMode
                      description: Whether an activity goes to any replica with a free slot, or waits for the one that its id hashes to.
                      type: string
                      pattern: '^(?i:pull|hashed)?$'
                    activityConcurrencyLimits:
                      type: array
                      items:
                        type: object
                        required: [name]
                        anyOf: [{required: [maxConcurrent]}, {required: [dispatchMode]}, {required: [rate]}, {required: [perKey]}]
                        properties:
                          name: {type: string, minLength: 1}
                          maxConcurrent: {type: integer, format: int32, minimum: 1}
                          dispatchMode: *dispatchMode
                          rate: &rate
                            description: How many may start in a period, such as 600/1m.
                            type: string
                            pattern: '^( *[0-9]+ */.+)?$'
                          perKey:
                            description: Limits the activities of all instances with the same key.
                            type: object
                            properties:
                              maxConcurrent: {type: integer, format: int32, minimum: 1}
                              rate: *rate
                    keys:
                      description: Gives the instances of single workflows a key, with a CEL expression over their input.
                      type: array
                      items:
                        type: object
                        required: [name, key]
                        properties:
                          name: {type: string, minLength: 1}
                          key: {type: string, minLength: 1}
                    activityTimeout: *duration
                    activityTimeouts:
                      description: Replaces activityTimeout for single activities; 0s means no limit.
                      type: array
                      items:
                        type: object
                        required: [name, timeout]
                        properties:
                          name: {type: string, minLength: 1}
                          timeout: *duration
                    activityRetries:
                      description: Repeats failed activities; an entry without a name applies to all others.
                      type: array
                      items:
                        type: object
                        # The sidecar must see a field such as maxRetries, or it would apply the default of maxAttempts.
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          name: {type: string}
                          maxAttempts: {type: integer, minimum: -1, not: {enum: [0]}}
                          interval: *duration
                          maxInterval: *duration
                          except:
                            type: array
                            items: {type: string, minLength: 1}
                    onFailure:
                      description: Whether an uncaught error fails or stalls an instance; an entry without a name applies to all other workflows.
                      type: array
                      items:
                        type: object
                        required: [action]
                        properties:
                          name: {type: string}
                          action: {type: string, pattern: '^(?i:fail|stall)$'}
                          except:
                            type: array
                            items: {type: string, minLength: 1}
                    readsAllEvents:
                      description: The workflows that read every event that they are given.
                      type: array
                      items: {type: string, minLength: 1}
                    lifecycleEvents:
                      description: Publishes an event when an instance starts, ends or stalls.
                      type: object
                      required: [pubsubname, topic]
                      properties:
                        pubsubname: {type: string, minLength: 1}
                        topic: {type: string, minLength: 1}
                        types:
                          type: array
                          items: {type: string, pattern: '^(?i:started|completed|failed|stalled|terminated)$'}
                        workflows:
                          type: array
                          items: {type: string, minLength: 1}
                        includePayloads: {type: boolean}
                    onCodeMismatch:
                      description: Whether an instance fails or stalls if the app's code does not fit its history.
                      type: string
                      pattern: '^(?i:fail|stall)?$'
                    stateRetentionPolicy:
                      description: How long ended workflows are kept; forever where nothing is set.
                      type: object
                      properties:
                        anyTerminal: *duration
                        completed: *duration
                        failed: *duration
                        terminated: *duration
