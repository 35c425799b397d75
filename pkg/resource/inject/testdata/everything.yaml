apiVersion: v1
kind: Pod
metadata:
  name: app
  annotations:
    dapr.io/enabled: "True"
    dapr.io/app-id: "app"
    dapr.io/app-port: "5000"
    dapr.io/app-protocol: "grpc"
    dapr.io/app-ssl: "true"
    dapr.io/app-max-concurrency: "10"
    dapr.io/app-channel-address: "10.0.0.1"
    dapr.io/app-token-secret: "app-token"
    dapr.io/api-token-secret: "api-token"
    dapr.io/config: "tracing"
    dapr.io/log-level: "debug"
    dapr.io/log-as-json: "true"
    dapr.io/enable-profiling: "true"
    dapr.io/enable-metrics: "false"
    dapr.io/enable-debug: "true"
    dapr.io/debug-port: "41000"
    dapr.io/env: "A=1,2,B=3,NAMESPACE=elsewhere"
    dapr.io/env-from-secret: "C=vault:key,D=vault"
    dapr.io/sidecar-cpu-request: "100m"
    dapr.io/sidecar-cpu-limit: "1"
    dapr.io/sidecar-memory-request: "1Gi"
    dapr.io/sidecar-memory-limit: "250Mi"
    dapr.io/sidecar-liveness-probe-delay-seconds: "20"
    dapr.io/sidecar-readiness-probe-threshold: "7"
    dapr.io/sidecar-image: "registry.example/daprd:2"
    dapr.io/sidecar-seccomp-profile-type: "RuntimeDefault"
    dapr.io/enable-app-health-check: "true"
    dapr.io/app-health-probe-timeout: "200"
    dapr.io/max-body-size: "16Mi"
    dapr.io/read-buffer-size: "8Ki"
    dapr.io/enable-api-logging: "false"
    dapr.io/placement-host-address: " "
    dapr.io/graceful-shutdown-seconds: "20"
    dapr.io/block-shutdown-duration: "5s"
spec:
  tolerations: [{key: virtual, operator: Exists}]
  containers: [{name: app, image: app:1, env: [{name: APP_PROTOCOL, value: mine}]}]
