# reason: annotation dapr.io/enabled is "true"
apiVersion: v1
kind: Pod
metadata:
  annotations:
    dapr.io/app-id: pythonapp
    dapr.io/enabled: "true"
  generateName: pythonapp-7f8b5d-
  labels:
    dapr.io/app-id: pythonapp
    dapr.io/metrics-enabled: "true"
    dapr.io/sidecar-injected: "true"
  namespace: default
spec:
  containers:
  - env:
    - name: DAPR_HTTP_PORT
      value: "3500"
    - name: DAPR_GRPC_PORT
      value: "50001"
    - name: APP_PROTOCOL
      value: http
    image: hello-python:1
    name: python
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
    - pythonapp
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
      value: default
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
    image: registry.example/daprd:1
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
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsNonRoot: true
    volumeMounts:
    - mountPath: /var/run/secrets/dapr.io/sentrytoken
      name: dapr-identity-token
      readOnly: true
  volumes:
  - name: dapr-identity-token
    projected:
      defaultMode: 420
      sources:
      - serviceAccountToken:
          audience: spiffe://cluster.local/ns/dapr-system/dapr-sentry
          expirationSeconds: 7200
          path: token
