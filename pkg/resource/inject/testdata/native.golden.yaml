# reason: annotation dapr.io/enabled is "true"
apiVersion: v1
kind: Pod
metadata:
  annotations:
    dapr.io/app-id: job
    dapr.io/enable-native-sidecar: "true"
    dapr.io/enabled: "true"
  labels:
    dapr.io/app-id: job
    dapr.io/metrics-enabled: "true"
    dapr.io/sidecar-injected: "true"
  name: job
  namespace: batch
spec:
  containers:
  - env:
    - name: DAPR_HTTP_PORT
      value: "3500"
    - name: DAPR_GRPC_PORT
      value: "50001"
    - name: APP_PROTOCOL
      value: http
    image: job:1
    name: job
  initContainers:
  - image: prepare:1
    name: prepare
  - args:
    - /daprd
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
    - job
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
    - dapr-sentry.dapr-system.svc.cluster.local:443
    - --enable-metrics
    - --metrics-port
    - "9090"
    - --placement-host-address
    - dapr-placement-server.dapr-system.svc.cluster.local:50005
    - --enable-mtls
    - --scheduler-host-address
    - dapr-scheduler-server-a.dapr-system.svc.cluster.local:443
    env:
    - name: NAMESPACE
      value: batch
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
    - name: DAPR_PRE_STOP_SOCKET
      value: '@dapr-pre-stop'
    image: registry.example/daprd:1
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        exec:
          command:
          - /daprd
          - --pre-stop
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
    - containerPort: 50001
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
    restartPolicy: Always
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsNonRoot: true
    startupProbe:
      failureThreshold: 180
      periodSeconds: 1
      tcpSocket:
        port: 3501
      timeoutSeconds: 3
    volumeMounts:
    - mountPath: /var/run/secrets/dapr.io/sentrytoken
      name: dapr-identity-token
      readOnly: true
  restartPolicy: Never
  volumes:
  - name: dapr-identity-token
    projected:
      defaultMode: 420
      sources:
      - serviceAccountToken:
          audience: spiffe://cluster.local/ns/dapr-system/dapr-sentry
          expirationSeconds: 7200
          path: token
