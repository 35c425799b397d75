# reason: annotation dapr.io/enabled is "true"
apiVersion: v1
kind: Pod
metadata:
  annotations:
    dapr.io/app-id: shop
    dapr.io/app-port: "8080"
    dapr.io/enabled: "true"
  generateName: shop-join-
  labels:
    dapr.io/app-id: shop
    dapr.io/join-holder: shop
    dapr.io/metrics-enabled: "true"
    dapr.io/sidecar-injected: "true"
  namespace: team
spec:
  containers:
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
    - shop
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
    - --app-port
    - "8080"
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
      value: team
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
    - name: DAPR_JOIN
      value: holder
    - name: AZURE_CLIENT_ID
      value: shop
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
      periodSeconds: 1
      tcpSocket:
        port: 3501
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
    - mountPath: /var/run/secrets/azure/tokens
      name: azure-identity-token
  restartPolicy: Never
  volumes:
  - name: azure-identity-token
    projected:
      sources:
      - serviceAccountToken:
          path: token
  - name: dapr-identity-token
    projected:
      defaultMode: 420
      sources:
      - serviceAccountToken:
          audience: spiffe://cluster.local/ns/dapr-system/dapr-sentry
          expirationSeconds: 7200
          path: token
