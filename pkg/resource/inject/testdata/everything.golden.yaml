# reason: annotation dapr.io/enabled is "True"
# annotation dapr.io/sidecar-memory-request "1Gi" is ignored: it is higher than dapr.io/sidecar-memory-limit "250Mi"
apiVersion: v1
kind: Pod
metadata:
  annotations:
    dapr.io/api-token-secret: api-token
    dapr.io/app-channel-address: 10.0.0.1
    dapr.io/app-health-probe-timeout: "200"
    dapr.io/app-id: app
    dapr.io/app-max-concurrency: "10"
    dapr.io/app-port: "5000"
    dapr.io/app-protocol: grpc
    dapr.io/app-ssl: "true"
    dapr.io/app-token-secret: app-token
    dapr.io/block-shutdown-duration: 5s
    dapr.io/config: tracing
    dapr.io/debug-port: "41000"
    dapr.io/enable-api-logging: "false"
    dapr.io/enable-app-health-check: "true"
    dapr.io/enable-debug: "true"
    dapr.io/enable-metrics: "false"
    dapr.io/enable-profiling: "true"
    dapr.io/enabled: "True"
    dapr.io/env: A=1,2,B=3,NAMESPACE=elsewhere
    dapr.io/env-from-secret: C=vault:key,D=vault
    dapr.io/graceful-shutdown-seconds: "20"
    dapr.io/log-as-json: "true"
    dapr.io/log-level: debug
    dapr.io/max-body-size: 16Mi
    dapr.io/placement-host-address: ' '
    dapr.io/read-buffer-size: 8Ki
    dapr.io/sidecar-cpu-limit: "1"
    dapr.io/sidecar-cpu-request: 100m
    dapr.io/sidecar-image: registry.example/daprd:2
    dapr.io/sidecar-liveness-probe-delay-seconds: "20"
    dapr.io/sidecar-memory-limit: 250Mi
    dapr.io/sidecar-memory-request: 1Gi
    dapr.io/sidecar-readiness-probe-threshold: "7"
    dapr.io/sidecar-seccomp-profile-type: RuntimeDefault
  labels:
    dapr.io/app-id: app
    dapr.io/metrics-enabled: "false"
    dapr.io/sidecar-injected: "true"
  name: app
spec:
  containers:
  - env:
    - name: APP_PROTOCOL
      value: mine
    - name: DAPR_HTTP_PORT
      value: "3500"
    - name: DAPR_GRPC_PORT
      value: "50001"
    image: app:1
    name: app
  - args:
    - --listen=:41000
    - --accept-multiclient
    - --headless=true
    - --log
    - --api-version=2
    - exec
    - /daprd
    - --
    - --dapr-http-port
    - "3500"
    - --dapr-grpc-port
    - "50001"
    - --dapr-internal-grpc-port
    - "50002"
    - --dapr-listen-addresses
    - '[::1],127.0.0.1'
    - --dapr-public-port
    - "3501"
    - --app-id
    - app
    - --app-protocol
    - grpc
    - --log-level
    - debug
    - --dapr-graceful-shutdown-seconds
    - "20"
    - --mode
    - kubernetes
    - --control-plane-address
    - dapr-api.dapr-system.svc.cluster.local:443
    - --sentry-address
    - sentry.example:443
    - --app-port
    - "5000"
    - --enable-metrics=false
    - --config
    - tracing
    - --app-channel-address
    - 10.0.0.1
    - --reminders-service
    - keeper:keeper.dapr-system.svc.cluster.local:1
    - --app-ssl
    - --app-max-concurrency
    - "10"
    - --enable-app-health-check
    - --app-health-check-path
    - /healthz
    - --app-health-probe-interval
    - "5"
    - --app-health-probe-timeout
    - "200"
    - --app-health-threshold
    - "3"
    - --log-as-json
    - --enable-api-logging=false
    - --enable-profiling
    - --max-body-size
    - 16Mi
    - --read-buffer-size
    - 8Ki
    - --dapr-block-shutdown-duration
    - 5s
    - --scheduler-host-address
    - dapr-scheduler-server-a.dapr-system.svc.cluster.local:443
    command:
    - /dlv
    env:
    - name: NAMESPACE
      value: elsewhere
    - name: DAPR_TRUST_ANCHORS
      value: |
        -----BEGIN CERTIFICATE-----
    - name: POD_NAME
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: metadata.name
    - name: DAPR_CONTROLPLANE_NAMESPACE
      value: dapr-system
    - name: DAPR_CONTROLPLANE_TRUST_DOMAIN
      value: cluster.local
    - name: DAPR_HOST_IP
      valueFrom:
        fieldRef:
          apiVersion: v1
          fieldPath: status.podIP
    - name: A
      value: 1,2
    - name: B
      value: "3"
    - name: C
      valueFrom:
        secretKeyRef:
          key: key
          name: vault
    - name: D
      valueFrom:
        secretKeyRef:
          key: vault
          name: vault
    - name: DAPR_ENV_KEYS
      value: A B NAMESPACE C D
    - name: DAPR_API_TOKEN
      valueFrom:
        secretKeyRef:
          key: token
          name: api-token
    - name: APP_API_TOKEN
      valueFrom:
        secretKeyRef:
          key: token
          name: app-token
    image: registry.example/daprd:2
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 5
      initialDelaySeconds: 20
      periodSeconds: 10
      tcpSocket:
        port: 3501
      timeoutSeconds: 3
    name: daprd
    ports:
    - containerPort: 3500
      name: dapr-http
      protocol: TCP
    - containerPort: 50001
      name: dapr-grpc
      protocol: TCP
    - containerPort: 50002
      name: dapr-internal
      protocol: TCP
    - containerPort: 9090
      name: dapr-metrics
      protocol: TCP
    - containerPort: 41000
      name: dapr-debug
      protocol: TCP
    readinessProbe:
      failureThreshold: 7
      httpGet:
        path: /v1.0/healthz
        port: 3501
      initialDelaySeconds: 1
      periodSeconds: 1
      timeoutSeconds: 1
    resources:
      limits:
        cpu: "1"
        memory: 250Mi
      requests:
        cpu: 100m
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      runAsGroup: 1000
      runAsNonRoot: true
      runAsUser: 1000
      seccompProfile:
        type: RuntimeDefault
    volumeMounts:
    - mountPath: /var/run/secrets/dapr.io/sentrytoken
      name: dapr-identity-token
      readOnly: true
  tolerations:
  - key: virtual
    operator: Exists
  volumes:
  - name: dapr-identity-token
    projected:
      defaultMode: 420
      sources:
      - serviceAccountToken:
          audience: spiffe://cluster.local/ns/dapr-system/dapr-sentry
          expirationSeconds: 7200
          path: token
