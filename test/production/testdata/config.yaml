# What the samples need on one machine, beside the features and the retention of samples/production.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: production
spec:
  mtls:
    enabled: true
    sentryAddress: "${SENTRY_ADDRESS}"   # used only with DAPR_TRUST_ANCHORS
  secrets:
    scopes:
    - {storeName: secrets, defaultAccess: deny}   # only components read these secrets
  workflow:
    maxConcurrentWorkflowInvocations: 50
    maxConcurrentActivityInvocations: 20
    activityRetries:                     # about an hour of attempts
    - {name: price, maxAttempts: 20, interval: 1s, maxInterval: 5m, except: [unknown item]}
    onFailure:                           # then wait for "dapr workflow retry", or for fixed code
    - {name: quote, action: stall, except: [unknown item]}
    keys:
    - {name: order, key: 'has(input.data) && has(input.data.tenant) ? input.data.tenant : ""'}
    - {name: review, key: 'has(input.tenant) ? input.tenant : ""'}
    - {name: deploy, key: input.environment}
    workflowConcurrencyLimits:
    - {name: deploy, maxRunning: 10, perKey: {maxRunning: 1}}
    # Each rate has a concurrency limit, because activities that queue in the SDK would start in a burst.
    activityConcurrencyLimits:
    - {name: charge, maxConcurrent: 8, rate: 50/1s, perKey: {maxConcurrent: 4}}
    - {name: notify, maxConcurrent: 4, perKey: {maxConcurrent: 1, rate: 3/1h}}
