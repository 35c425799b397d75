# Without retries, a receipt would become a dead letter if the payment app crashed while writing it.
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: receipts}
spec:
  policies:
    retries:
      twoMinutes: {policy: constant, duration: 4s, maxRetries: 30}
  targets:
    components:
      pubsub:
        inbound: {retry: twoMinutes}
scopes: [payment]
