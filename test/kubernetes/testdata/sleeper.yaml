# An app that scales to zero. The test replaces NAME.
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: NAME}
spec:
  workflow: {maxConcurrentActivityInvocations: 2}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  replicas: 0
  selector: {matchLabels: {app: NAME}}
  template:
    metadata:
      labels: {app: NAME}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: NAME
        dapr.io/app-port: "3000"
        dapr.io/config: NAME
        dapr.io/wake-on-call: "true"
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: probe
          image: localhost/probe:1
          args: [sleeper, "localhost:3000", NAME]
