apiVersion: v1
data:
  ca.crt: cm9vdA==
  issuer.crt: aXNzdWVy
  issuer.key: a2V5
kind: Secret
metadata:
  name: dapr-trust-bundle
  namespace: dapr-system
