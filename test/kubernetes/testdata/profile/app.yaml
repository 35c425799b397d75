apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 0                            # until the app's state is imported
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
      annotations:                       # add dapr.io/app-port if the app listens
        dapr.io/enabled: "true"
        dapr.io/app-id: shop
        dapr.io/config: production
        dapr.io/api-token-secret: shop   # the sidecar demands the token
    spec:
      containers:
      - name: app
        image: registry.example.com/team/shop:1
        env:
        - name: DAPR_API_TOKEN           # the app's SDK sends it
          valueFrom:
            secretKeyRef: {name: shop, key: token}
        securityContext:
          runAsNonRoot: true             # the image needs a numeric USER
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
