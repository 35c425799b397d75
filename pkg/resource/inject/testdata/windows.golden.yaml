# reason: annotation dapr.io/enabled is "true"
# annotation dapr.io/app-id is missing: every pod uses its own name as the app id; set an app id
# annotation dapr.io/grpc-port uses port 3500, which is also the port of the sidecar's HTTP API: choose another port
apiVersion: v1
kind: Pod
metadata:
  annotations:
    dapr.io/enabled: "true"
    dapr.io/env: SSL_CERT_DIR=C:\certs
    dapr.io/grpc-port: "3500"
    dapr.io/placement-host-address: 10.1.1.1:50005
    dapr.io/sidecar-image: daprd-windows:1
  generateName: win-
  labels:
    dapr.io/metrics-enabled: "true"
    dapr.io/sidecar-injected: "true"
  namespace: shop
spec:
  containers:
  - env:
    - name: DAPR_HTTP_PORT
      value: "3500"
    - name: DAPR_GRPC_PORT
      value: "3500"
    - name: APP_PROTOCOL
      value: http
    image: app:1
    name: app
  - args:
    - --dapr-http-port
    - "3500"
    - --dapr-grpc-port
    - "3500"
    - --dapr-internal-grpc-port
    - "50002"
    - --dapr-listen-addresses
    - '[::1],127.0.0.1'
    - --dapr-public-port
    - "3501"
    - --app-id
    - $(POD_NAME)
    - --app-protocol
    - http
    - --log-level
    - info
    - --dapr-graceful-shutdown-seconds
    - "-1"
    - --mode
    - kubernetes
    - --control-plane-address
    - dapr-api.dapr-system.svc.cluster.local:443
    - --sentry-address
    - sentry.example:443
    - --enable-metrics
    - --metrics-port
    - "9090"
    - --placement-host-address
    - 10.1.1.1:50005
    - --reminders-service
    - keeper:keeper.dapr-system.svc.cluster.local:1
    - --scheduler-host-address
    - dapr-scheduler-server-a.dapr-system.svc.cluster.local:443
    command:
    - /daprd
    env:
    - name: NAMESPACE
      value: shop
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
    - name: SSL_CERT_DIR
      value: C:\certs
    - name: DAPR_ENV_KEYS
      value: SSL_CERT_DIR
    image: daprd-windows:1
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 5
      initialDelaySeconds: 180
      periodSeconds: 10
      tcpSocket:
        port: 3501
      timeoutSeconds: 3
    name: daprd
    ports:
    - containerPort: 3500
      name: dapr-http
      protocol: TCP
    - containerPort: 3500
      name: dapr-grpc
      protocol: TCP
    - containerPort: 50002
      name: dapr-internal
      protocol: TCP
    - containerPort: 9090
      name: dapr-metrics
      protocol: TCP
    readinessProbe:
      failureThreshold: 5
      httpGet:
        path: /v1.0/healthz
        port: 3501
      initialDelaySeconds: 1
      periodSeconds: 1
      timeoutSeconds: 1
    resources:
      requests:
        cpu: 10m
        memory: 64Mi
    securityContext:
      runAsNonRoot: true
      windowsOptions:
        runAsUserName: ContainerAdministrator
    volumeMounts:
    - mountPath: /var/run/secrets/dapr.io/sentrytoken
      name: dapr-identity-token
      readOnly: true
  os:
    name: windows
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
