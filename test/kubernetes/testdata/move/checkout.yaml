# The checkout sample. The shop has no replica until its state has arrived.
apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {token: sesame, database: "host=postgres.default user=postgres sslmode=disable"}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.postgresql
  version: v2
  metadata:
    - {name: connectionString, secretKeyRef: {name: shop, key: database}}
    - {name: actorStateStore, value: "true"}
scopes: [shop]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 0
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
      annotations: {dapr.io/enabled: "true", dapr.io/app-id: shop, dapr.io/config: shop, dapr.io/api-token-secret: shop}
    spec:
      terminationGracePeriodSeconds: 3
      containers:
        - name: app
          image: localhost/checkout:1
          command: [node, worker.mjs]
          env: [{name: DAPR_API_TOKEN, value: sesame}]
          securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
---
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
