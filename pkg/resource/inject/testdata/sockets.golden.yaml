# reason: annotation dapr.io/enabled is "true"
# component "broken": annotation dapr.io/component-container is not a container: json: cannot unmarshal array into Go value of type v1.Container
# component "nameless": annotation dapr.io/component-container has no image
# component "Up": annotation dapr.io/component-container has the invalid container name "Up": set "name" to lower-case letters, digits and dashes
# annotation dapr.io/pluggable-components: the pod has no container "absent"
# annotation dapr.io/volume-mounts: volume "missing" is not mounted: the pod has no volume with this name
# annotation dapr.io/volume-mounts-rw: volume "data" is not mounted: the sidecar already mounts another volume at /data
apiVersion: v1
kind: Pod
metadata:
  annotations:
    dapr.io/app-id: app
    dapr.io/enabled: "true"
    dapr.io/inject-pluggable-components: "true"
    dapr.io/pluggable-components: store,absent
    dapr.io/unix-domain-socket-path: /tmp/dapr
    dapr.io/volume-mounts: data:/data,missing:/missing
    dapr.io/volume-mounts-rw: work:/work,data:/data
  labels:
    dapr.io/app-id: app
    dapr.io/metrics-enabled: "true"
    dapr.io/sidecar-injected: "true"
  name: app
  namespace: shop
spec:
  containers:
  - env:
    - name: DAPR_HTTP_PORT
      value: "3500"
    - name: DAPR_GRPC_PORT
      value: "50001"
    - name: APP_PROTOCOL
      value: http
    image: app:1
    name: app
    volumeMounts:
    - mountPath: /tmp/dapr
      name: dapr-unix-domain-socket
  - env:
    - name: DAPR_COMPONENTS_SOCKETS_FOLDER
      value: /tmp/dapr-components-sockets
    - name: DAPR_COMPONENT_SOCKETS_FOLDER
      value: /tmp/dapr-components-sockets
    image: store:1
    name: store
    volumeMounts:
    - mountPath: /tmp/dapr-components-sockets
      name: dapr-components-unix-domain-socket
  - env:
    - name: DAPR_COMPONENTS_SOCKETS_FOLDER
      value: /tmp/dapr-components-sockets
    - name: DAPR_COMPONENT_SOCKETS_FOLDER
      value: /tmp/dapr-components-sockets
    image: cache:1
    name: cache
    resources: {}
    volumeMounts:
    - mountPath: /scratch
      name: scratch
    - mountPath: /tmp/dapr-components-sockets
      name: dapr-components-unix-domain-socket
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
    - app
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
    - --unix-domain-socket
    - /var/run/dapr-sockets
    - --scheduler-host-address
    - dapr-scheduler-server-a.dapr-system.svc.cluster.local:443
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
    - name: DAPR_COMPONENTS_SOCKETS_FOLDER
      value: /tmp/dapr-components-sockets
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
    - mountPath: /var/run/dapr-sockets
      name: dapr-unix-domain-socket
    - mountPath: /tmp/dapr-components-sockets
      name: dapr-components-unix-domain-socket
    - mountPath: /data
      name: data
      readOnly: true
    - mountPath: /work
      name: work
  volumes:
  - emptyDir: {}
    name: data
  - emptyDir: {}
    name: work
  - name: dapr-identity-token
    projected:
      defaultMode: 420
      sources:
      - serviceAccountToken:
          audience: spiffe://cluster.local/ns/dapr-system/dapr-sentry
          expirationSeconds: 7200
          path: token
  - emptyDir:
      medium: Memory
    name: dapr-unix-domain-socket
  - emptyDir: {}
    name: dapr-components-unix-domain-socket
  - emptyDir: {}
    name: scratch
