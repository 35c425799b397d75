---
# Source: dapr-project/templates/servers.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop-postgres
  labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
spec:
  podSelector:
    matchLabels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
  policyTypes: [Ingress]
  ingress:
  - from: [{podSelector: {matchLabels: {deploy.dapr.io/project: "shop"}}}]
    ports: [{port: 5432}]

---
# Source: dapr-project/templates/servers.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop-redis
  labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
spec:
  podSelector:
    matchLabels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
  policyTypes: [Ingress]
  ingress:
  - from: [{podSelector: {matchLabels: {deploy.dapr.io/project: "shop"}}}]
    ports: [{port: 6379}]

---
# Source: dapr-project/templates/servers.yaml
apiVersion: v1
kind: Service
metadata:
  name: shop-postgres
  labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
spec:
  selector: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
  ports: [{name: postgres, port: 5432}]

---
# Source: dapr-project/templates/servers.yaml
apiVersion: v1
kind: Service
metadata:
  name: shop-redis
  labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
spec:
  selector: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
  ports: [{name: redis, port: 6379}]

---
# Source: dapr-project/templates/apps.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "billing"
  labels: {"app.kubernetes.io/component":"app","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"billing"}
spec:
  replicas: 1
  minReadySeconds: 10
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {"app.kubernetes.io/component":"app","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"billing"}
  template:
    metadata:
      # The servers admit this label. The pod of "dapr state export" keeps it, unlike those of selectors and those that begin with dapr.io/.
      labels: {"app.kubernetes.io/component":"app","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"billing","deploy.dapr.io/project":"shop"}
      annotations:
        dapr.io/app-id: billing
        dapr.io/app-port: "8080"
        dapr.io/config: shop
        dapr.io/enabled: "true"
        dapr.io/env-from-secret: PROJECT_POSTGRES=shop-passwords:postgres,PROJECT_REDIS=shop-passwords:redis
        dapr.io/volume-mounts: secret-files:/secrets
        deploy.dapr.io/resources-checksum: 537b86d106a6
        kubectl.kubernetes.io/default-container: app
    spec:
      enableServiceLinks: false
      volumes:
      - name: secret-files
        secret:
          optional: true
          secretName: shop-files
      imagePullSecrets: []
      initContainers:
      - name: wait-for-postgres
        image: "postgres:17-alpine"
        command: [sh, -c, "until pg_isready -h shop-postgres -U postgres -t 2; do sleep 1; done"]
        resources: {requests: {cpu: 10m, memory: 16Mi}}
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          runAsUser: 70
          runAsGroup: 70
      - name: wait-for-redis
        image: "redis:7-alpine"
        command: [sh, -c, "until timeout 2 redis-cli -h shop-redis ping; do sleep 1; done"]
        resources: {requests: {cpu: 10m, memory: 16Mi}}
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          runAsUser: 999
          runAsGroup: 999
      containers:
      - name: app
        image: "shop"
        command: [".venv/bin/python","-u","billing.py"]
        env:
        - {name: "APP_HOST", value: "127.0.0.1"}
        - {name: "APP_ID", value: "billing"}
        - {name: "APP_PORT", value: "8080"}
        - {name: "ASPNETCORE_URLS", value: "http://127.0.0.1:8080"}
        - {name: "DOTNET_URLS", value: "http://127.0.0.1:8080"}
        - {name: "SERVER_PORT", value: "8080"}
        envFrom:
        - secretRef: {name: "shop-env-billing", optional: true}
        resources: {"requests":{"cpu":"50m","memory":"128Mi"}}
        securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"runAsNonRoot":true,"seccompProfile":{"type":"RuntimeDefault"}}
        terminationMessagePolicy: FallbackToLogsOnError
        # This is the sidecar's port. A pod that the injector has missed must not replace a working one.
        startupProbe: {tcpSocket: {port: 3501}, periodSeconds: 1, failureThreshold: 180}
        lifecycle: {preStop: {sleep: {seconds: 10}}}

---
# Source: dapr-project/templates/apps.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "orders"
  labels: {"app.kubernetes.io/component":"app","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"orders"}
spec:
  replicas: 1
  minReadySeconds: 10
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {"app.kubernetes.io/component":"app","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"orders"}
  template:
    metadata:
      # The servers admit this label. The pod of "dapr state export" keeps it, unlike those of selectors and those that begin with dapr.io/.
      labels: {"app.kubernetes.io/component":"app","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"orders","deploy.dapr.io/project":"shop"}
      annotations:
        dapr.io/app-id: orders
        dapr.io/app-port: "8080"
        dapr.io/config: shop
        dapr.io/enabled: "true"
        dapr.io/env-from-secret: PROJECT_POSTGRES=shop-passwords:postgres,PROJECT_REDIS=shop-passwords:redis
        dapr.io/volume-mounts: secret-files:/secrets
        deploy.dapr.io/resources-checksum: 537b86d106a6
        kubectl.kubernetes.io/default-container: app
    spec:
      enableServiceLinks: false
      volumes:
      - name: secret-files
        secret:
          optional: true
          secretName: shop-files
      imagePullSecrets: []
      initContainers:
      - name: wait-for-postgres
        image: "postgres:17-alpine"
        command: [sh, -c, "until pg_isready -h shop-postgres -U postgres -t 2; do sleep 1; done"]
        resources: {requests: {cpu: 10m, memory: 16Mi}}
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          runAsUser: 70
          runAsGroup: 70
      - name: wait-for-redis
        image: "redis:7-alpine"
        command: [sh, -c, "until timeout 2 redis-cli -h shop-redis ping; do sleep 1; done"]
        resources: {requests: {cpu: 10m, memory: 16Mi}}
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          runAsUser: 999
          runAsGroup: 999
      containers:
      - name: app
        image: "shop"
        command: [".venv/bin/python","-u","orders.py"]
        env:
        - {name: "APP_HOST", value: "127.0.0.1"}
        - {name: "APP_ID", value: "orders"}
        - {name: "APP_PORT", value: "8080"}
        - {name: "ASPNETCORE_URLS", value: "http://127.0.0.1:8080"}
        - {name: "DOTNET_URLS", value: "http://127.0.0.1:8080"}
        - {name: "SERVER_PORT", value: "8080"}
        envFrom:
        - secretRef: {name: "shop-env-orders", optional: true}
        resources: {"requests":{"cpu":"50m","memory":"128Mi"}}
        securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"runAsNonRoot":true,"seccompProfile":{"type":"RuntimeDefault"}}
        terminationMessagePolicy: FallbackToLogsOnError
        # This is the sidecar's port. A pod that the injector has missed must not replace a working one.
        startupProbe: {tcpSocket: {port: 3501}, periodSeconds: 1, failureThreshold: 180}
        lifecycle: {preStop: {sleep: {seconds: 10}}}

---
# Source: dapr-project/templates/servers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-postgres
  labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
spec:
  serviceName: shop-postgres
  selector:
    matchLabels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
  template:
    metadata:
      labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"postgres"}
    spec:
      automountServiceAccountToken: false
      securityContext: {fsGroup: 70, fsGroupChangePolicy: OnRootMismatch}
      imagePullSecrets: []
      containers:
      - name: postgres
        image: "postgres:17-alpine"
        resources: {"requests":{"cpu":"100m","memory":"256Mi"}}
        env:
        # A subdirectory, because the root of a volume belongs to root, and may contain lost+found.
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
        - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: shop-passwords, key: postgres}}}
        readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1, -U, postgres]}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          runAsUser: 70
          runAsGroup: 70
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: "8Gi"}}

---
# Source: dapr-project/templates/servers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-redis
  labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
spec:
  serviceName: shop-redis
  selector:
    matchLabels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
  template:
    metadata:
      labels: {"app.kubernetes.io/component":"server","app.kubernetes.io/instance":"shop","app.kubernetes.io/name":"redis"}
    spec:
      automountServiceAccountToken: false
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      imagePullSecrets: []
      containers:
      - name: redis
        image: "redis:7-alpine"
        resources: {"requests":{"cpu":"50m","memory":"64Mi"}}
        # With its default settings, a killed Redis loses acknowledged events.
        command: [redis-server, --dir, /data, --appendonly, "yes", --appendfsync, always, --maxmemory, "536870912", --requirepass, $(REDISCLI_AUTH)]
        env:
        - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: shop-passwords, key: redis}}}
        readinessProbe: {exec: {command: [redis-cli, -e, ping]}, periodSeconds: 2, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          runAsUser: 999
          runAsGroup: 999
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: "2Gi"}}

---
# Source: dapr-project/templates/resources.yaml
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: statestore
scopes:
- billing
- orders
spec:
  metadata:
  - name: cleanupInterval
    value: 1h
  - name: actorStateStore
    value: "true"
  - name: tablePrefix
    value: dapr_statestore_
  - name: host
    value: shop-postgres
  - name: user
    value: postgres
  - envRef: PROJECT_POSTGRES
    name: password
  type: state.postgresql
  version: v2

---
# Source: dapr-project/templates/resources.yaml
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: pubsub
scopes:
- billing
- orders
spec:
  metadata:
  - name: redisHost
    value: shop-redis:6379
  - envRef: PROJECT_REDIS
    name: redisPassword
  type: pubsub.redis
  version: v1

---
# Source: dapr-project/templates/resources.yaml
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: secrets
scopes:
- billing
- orders
spec:
  metadata:
  - name: optional
    value: "true"
  - name: secretsFile
    value: /secrets/secrets.json
  type: secretstores.local.file
  version: v1

---
# Source: dapr-project/templates/resources.yaml
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: shop
spec:
  metrics:
    http:
      pathMatching:
      - /orders/{id}
      - /orders/{id}/approve
      - /charges/{id}
      - /invoices/{id}
  tracing:
    samplingRate: "1"
  workflow:
    activityRetries:
    - interval: 1s
      maxAttempts: 20
      maxInterval: 5m0s
    stateRetentionPolicy:
      completed: 168h0m0s
      terminated: 720h0m0s

