apiVersion: v1
kind: Service
metadata:
  name: nodeapp
  labels: {app: node}
spec:
  selector: {app: node}
  ports: [{port: 80, targetPort: 3000}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: nodeapp
  labels: {app: node}
spec:
  replicas: 1
  selector: {matchLabels: {app: node}}
  template:
    metadata:
      labels: {app: node}
      annotations:
        dapr.io/enabled: "true"
        dapr.io/app-id: "nodeapp"
        dapr.io/app-port: "3000"
    spec:
      containers:
        - name: node
          image: localhost/hello-node:1
          ports: [{containerPort: 3000}]
          readinessProbe: {tcpSocket: {port: 3000}, periodSeconds: 1}
          env:
            - {name: APP_PORT, value: "3000"}   # the injector does not set it
