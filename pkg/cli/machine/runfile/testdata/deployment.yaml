apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app: nodeapp
    app.kubernetes.io/managed-by: dapr-cli
  name: nodeapp
  namespace: default
spec:
  replicas: 1
  selector:
    matchLabels:
      app: nodeapp
  template:
    metadata:
      annotations:
        dapr.io/app-health-check-path: /ready
        dapr.io/app-health-probe-interval: "1"
        dapr.io/app-health-probe-timeout: "2"
        dapr.io/app-health-threshold: "4"
        dapr.io/app-id: nodeapp
        dapr.io/app-max-concurrency: "5"
        dapr.io/app-port: "3000"
        dapr.io/app-protocol: grpc
        dapr.io/app-ssl: "true"
        dapr.io/config: appconfig
        dapr.io/enable-api-logging: "true"
        dapr.io/enable-app-health-check: "true"
        dapr.io/enable-profiling: "true"
        dapr.io/enabled: "true"
        dapr.io/log-level: debug
        dapr.io/max-body-size: 16Mi
        dapr.io/metrics-port: "9091"
        dapr.io/read-buffer-size: 8Ki
        dapr.io/unix-domain-socket-path: /tmp/s
      labels:
        app: nodeapp
    spec:
      containers:
      - env:
        - name: A
          value: "1"
        - name: B
          value: "2"
        image: r/node:1
        imagePullPolicy: Always
        name: nodeapp
        ports:
        - containerPort: 3000
