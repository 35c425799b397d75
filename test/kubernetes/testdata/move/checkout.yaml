# The apps that the shop of the checkout sample calls.
apiVersion: apps/v1
kind: Deployment
metadata: {name: payment}
spec:
  replicas: 1
  selector: {matchLabels: {app: payment}}
  template:
    metadata:
      labels: {app: payment}
      annotations: {dapr.io/enabled: "true", dapr.io/app-id: payment, dapr.io/app-port: "3000"}
    spec:
      terminationGracePeriodSeconds: 3
      containers:
        - name: app
          image: localhost/checkout:1
          command: [python3, -u, payment.py]
          env: [{name: APP_PORT, value: "3000"}]
          securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: prices}
spec:
  replicas: 1
  selector: {matchLabels: {app: prices}}
  template:
    metadata:
      labels: {app: prices}
      annotations: {dapr.io/enabled: "true", dapr.io/app-id: prices, dapr.io/app-port: "3000"}
    spec:
      terminationGracePeriodSeconds: 3
      containers:
        - name: app
          image: localhost/checkout:1
          command: [/app/prices]
          env: [{name: APP_PORT, value: "3000"}]
          securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
