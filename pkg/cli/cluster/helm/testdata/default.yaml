---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-operator
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-placement
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-placement
    app.kubernetes.io/component: placement
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-scheduler
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dapr-scheduler-backup
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-backup
    app.kubernetes.io/component: scheduler-backup
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
# The backup does not use the API server.
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
metadata:
  name: dapr-trust-bundle
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
  annotations:
    dapr.io/ca-source: sentry
    helm.sh/resource-policy: keep
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-scheduler-data
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-server
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: dapr-trust-bundle
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
  annotations:
    helm.sh/resource-policy: keep
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dapr-scheduler-backup
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-backup
    app.kubernetes.io/component: scheduler-backup
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
  # The backups outlive the release, under Helm and under GitOps.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 8Gi
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-injector-cluster
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # Its certificate goes into its webhook.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [dapr-sidecar-injector]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-injector
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # Components can have a container that the injector adds to pods.
  - apiGroups: [dapr.io]
    resources: [components]
    verbs: [list]
  # A namespace allows "dapr run --join" with this ConfigMap.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-join]
    verbs: [get]
  # A LimitRange replaces the default requests of sidecars.
  - apiGroups: [""]
    resources: [limitranges]
    verbs: [list]
  # The injector creates events about the workloads whose pods get a sidecar.
  - apiGroups: [apps]
    resources: [replicasets, statefulsets, daemonsets]
    verbs: [get]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-operator-cluster
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # Its certificate goes into the conversion webhook.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [subscriptions.dapr.io]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-operator
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  - apiGroups: [dapr.io]
    resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
    verbs: [get, list, watch]
  # The operator sends sidecars the secrets that their components refer to.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
  - apiGroups: [apps]
    resources: [deployments, statefulsets]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [deployments/finalizers, statefulsets/finalizers]
    verbs: [update]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [services/finalizers]
    verbs: [update]
  # It deletes pods that should have a sidecar and have none, and finds the apps that use a
  # Configuration.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-scheduler
  labels:
    app.kubernetes.io/name: dapr-scheduler
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # The jobs of a namespace are deleted with it.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-sentry-cluster
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # Tokens tell who asks for an identity.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-sentry
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # The pod that a token is bound to says which app it is.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
  # The trust domain of an app stands in its Configuration.
  - apiGroups: [dapr.io]
    resources: [configurations]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-aggregate-to-edit
  labels:
    app.kubernetes.io/name: dapr-users
    app.kubernetes.io/component: rbac
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [dapr.io]
    resources: [components, configurations, httpendpoints, mcpservers, resiliencies, subscriptions, workflowaccesspolicies]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dapr-aggregate-to-view
  labels:
    app.kubernetes.io/name: dapr-users
    app.kubernetes.io/component: rbac
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [dapr.io]
    resources: [resiliencies, subscriptions, workflowaccesspolicies]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-injector-cluster
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-injector-cluster
subjects:
  - kind: ServiceAccount
    name: dapr-injector
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-injector
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-injector
subjects:
  - kind: ServiceAccount
    name: dapr-injector
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-operator-cluster
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-operator-cluster
subjects:
  - kind: ServiceAccount
    name: dapr-operator
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-operator
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-operator
subjects:
  - kind: ServiceAccount
    name: dapr-operator
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-scheduler
  labels:
    app.kubernetes.io/name: dapr-scheduler
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-scheduler
subjects:
  - kind: ServiceAccount
    name: dapr-scheduler
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-sentry-cluster
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-sentry-cluster
subjects:
  - kind: ServiceAccount
    name: dapr-sentry
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: dapr-sentry
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: dapr-sentry
subjects:
  - kind: ServiceAccount
    name: dapr-sentry
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-injector-namespace
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  - apiGroups: [dapr.io]
    resources: [configurations]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-operator-leader
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [operator.dapr.io]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-scheduler-data
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  # It notes when its data was created.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [dapr-scheduler-data]
    verbs: [get, patch]
  # A pod that ends leaves etcd if the set was scaled down.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [dapr-scheduler-server]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dapr-sentry-namespace
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
rules:
  - apiGroups: [""]
    resources: [secrets, configmaps]
    resourceNames: [dapr-trust-bundle]
    verbs: [get, update]
  # Sentry restores a deleted trust bundle. Rules for "create" cannot have names.
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-injector-namespace
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-injector-namespace
subjects:
  - kind: ServiceAccount
    name: dapr-injector
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-operator-leader
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-operator-leader
subjects:
  - kind: ServiceAccount
    name: dapr-operator
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-scheduler-data
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-scheduler-data
subjects:
  - kind: ServiceAccount
    name: dapr-scheduler
    namespace: dapr-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dapr-sentry-namespace
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dapr-sentry-namespace
subjects:
  - kind: ServiceAccount
    name: dapr-sentry
    namespace: dapr-system
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-api
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app: dapr-operator
  ports:
    - {name: grpc, port: 443, targetPort: api, protocol: TCP, appProtocol: tls}
    # Sidecars of old releases call this one.
    - {name: legacy, port: 80, targetPort: api, protocol: TCP, appProtocol: tls}
    - {name: metrics, port: 9090, targetPort: metrics, protocol: TCP, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-webhook
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  # The operator is ready only after it has read all Subscriptions. Reading old ones needs
  # this webhook, so the Service must also reach pods that are not ready.
  publishNotReadyAddresses: true
  # AKS Automatic refuses two Services with the same selector.
  selector:
    app: dapr-operator
    dapr.io/control-plane: operator
  ports:
    - {name: https, port: 443, targetPort: webhook, protocol: TCP, appProtocol: https}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-placement-server
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-placement-server
    app.kubernetes.io/component: placement
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  # Headless: a sidecar asks each of the pods who leads.
  clusterIP: None
  # The pods elect a leader before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: dapr-placement-server
  ports:
    - {name: api, port: 50005, targetPort: api, protocol: TCP, appProtocol: tls}
    - {name: raft-node, port: 8201, targetPort: raft, protocol: TCP, appProtocol: tcp}
    - {name: metrics, port: 9090, targetPort: metrics, protocol: TCP, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-server
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-server
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  # Headless: it gives each pod a name, for the other members and for sidecars.
  clusterIP: None
  # The pods elect a leader before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: dapr-scheduler-server
  ports:
    - {name: api, port: 50006, targetPort: api, protocol: TCP, appProtocol: tls}
    - {name: etcd-peer, port: 2380, targetPort: etcd-peer, protocol: TCP, appProtocol: tcp}
    - {name: metrics, port: 9090, targetPort: metrics, protocol: TCP, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-server-a
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-server
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  # A sidecar asks any ready pod who leads. AKS Automatic refuses two Services with the same selector.
  selector:
    app: dapr-scheduler-server
    dapr.io/control-plane: scheduler
  ports:
    - {name: api, port: 443, targetPort: api, protocol: TCP, appProtocol: tls}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app: dapr-sentry
  ports:
    - {name: grpc, port: 443, targetPort: grpc, protocol: TCP, appProtocol: tls}
    - {name: metrics, port: 9090, targetPort: metrics, protocol: TCP, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-sidecar-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sidecar-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app: dapr-sidecar-injector
  ports:
    - {name: https, port: 443, targetPort: https, protocol: TCP, appProtocol: https}
    - {name: metrics, port: 9090, targetPort: metrics, protocol: TCP, appProtocol: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-operator
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-operator
    app.kubernetes.io/component: operator
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-operator
  template:
    metadata:
      labels:
        app: dapr-operator
        app.kubernetes.io/name: dapr-operator
        app.kubernetes.io/component: operator
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/instance: dapr
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: "edge"
        dapr.io/control-plane: operator
      annotations:
        dapr.io/control-plane: operator
        dapr.io/config-checksum: "387a8bd6c995314e"
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /
    spec:
      serviceAccountName: dapr-operator
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/os, operator: In, values: [linux]}
                  - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      containers:
        - name: dapr-operator
          image: ghcr.io/hyperdapr/dapr:edge
          command: [/operator]
          args:
            - --log-level=info
            - --log-as-json=false
            - --enable-metrics=true
            - --metrics-port=9090
            - --port=6500
            - --healthz-port=8080
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --watch-interval=30s
            - --max-pod-restarts-per-minute=20
            - --watch-namespace=
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - {name: api, containerPort: 6500, protocol: TCP}
            - {name: webhook, containerPort: 19443, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          imagePullPolicy: IfNotPresent
          # After a crash the pod's status contains the last log lines.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          livenessProbe:
            httpGet: {path: "/healthz?probe=liveness", port: health}
            failureThreshold: 5
            initialDelaySeconds: 180
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
            items:
              - {key: ca.crt, path: ca.crt}
        - name: dapr-identity-token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 7200
                  audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sentry
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sentry
    app.kubernetes.io/component: sentry
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-sentry
  template:
    metadata:
      labels:
        app: dapr-sentry
        app.kubernetes.io/name: dapr-sentry
        app.kubernetes.io/component: sentry
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/instance: dapr
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: "edge"
        dapr.io/control-plane: sentry
      annotations:
        dapr.io/control-plane: sentry
        dapr.io/config-checksum: "387a8bd6c995314e"
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /
    spec:
      serviceAccountName: dapr-sentry
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/os, operator: In, values: [linux]}
                  - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      containers:
        - name: dapr-sentry
          image: ghcr.io/hyperdapr/dapr:edge
          command: [/sentry]
          args:
            - --log-level=info
            - --log-as-json=false
            - --enable-metrics=true
            - --metrics-port=9090
            - --mode=kubernetes
            - --port=50001
            - --trust-domain=cluster.local
            - --issuer-ca-filename=ca.crt
            - --issuer-certificate-filename=issuer.crt
            - --issuer-key-filename=issuer.key
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - {name: grpc, containerPort: 50001, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          imagePullPolicy: IfNotPresent
          # After a crash the pod's status contains the last log lines.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          livenessProbe:
            httpGet: {path: "/healthz?probe=liveness", port: health}
            failureThreshold: 5
            initialDelaySeconds: 180
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: credentials
              mountPath: /var/run/secrets/dapr.io/credentials
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
        - name: credentials
          secret:
            secretName: dapr-trust-bundle
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-sidecar-injector
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-sidecar-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  selector:
    matchLabels:
      app: dapr-sidecar-injector
  template:
    metadata:
      labels:
        app: dapr-sidecar-injector
        app.kubernetes.io/name: dapr-sidecar-injector
        app.kubernetes.io/component: injector
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/instance: dapr
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: "edge"
        dapr.io/control-plane: injector
      annotations:
        dapr.io/control-plane: injector
        dapr.io/config-checksum: "387a8bd6c995314e"
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /
    spec:
      serviceAccountName: dapr-injector
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/os, operator: In, values: [linux]}
                  - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      containers:
        - name: dapr-sidecar-injector
          image: ghcr.io/hyperdapr/dapr:edge
          command: [/injector]
          args:
            - --log-level=info
            - --log-as-json=false
            - --enable-metrics=true
            - --metrics-port=9090
            - --port=4000
            - --healthz-port=8080
            - --scheduler-enabled=true
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: SIDECAR_IMAGE
              value: ghcr.io/hyperdapr/dapr:edge
            - name: SIDECAR_IMAGE_PULL_POLICY
              value: IfNotPresent
            - name: SIDECAR_RUN_AS_NON_ROOT
              value: "true"
            - name: SIDECAR_READ_ONLY_ROOT_FILESYSTEM
              value: "true"
            - name: SIDECAR_DROP_ALL_CAPABILITIES
              value: "true"
            - name: SIDECAR_CPU_REQUEST
              value: "10m"
            - name: SIDECAR_MEMORY_REQUEST
              value: "64Mi"
            - name: NATIVE_SIDECAR_ENABLED
              value: "true"
            - name: ENABLE_K8S_DOWNWARD_APIS
              value: "false"
            - name: ACTORS_ENABLED
              value: "true"
            - name: ACTORS_SERVICE_NAME
              value: placement
            - name: ACTORS_SERVICE_ADDRESS
              value: dapr-placement-server.dapr-system.svc.cluster.local:50005
            - name: DAPR_TRUST_ANCHORS_FILE
              value: /var/run/secrets/dapr.io/tls/ca.crt
            - name: DAPR_CONTROL_PLANE_TRUST_DOMAIN
              value: cluster.local
            - name: DAPR_SENTRY_ADDRESS
              value: dapr-sentry.dapr-system.svc.cluster.local:443
          ports:
            - {name: https, containerPort: 4000, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          imagePullPolicy: IfNotPresent
          # After a crash the pod's status contains the last log lines.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          livenessProbe:
            httpGet: {path: "/healthz?probe=liveness", port: health}
            failureThreshold: 5
            initialDelaySeconds: 180
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
            items:
              - {key: ca.crt, path: ca.crt}
        - name: dapr-identity-token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 7200
                  audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dapr-scheduler-backup
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-backup
    app.kubernetes.io/component: scheduler-backup
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  # Only one pod may write to the volume.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: dapr-scheduler-backup
  template:
    metadata:
      labels:
        app: dapr-scheduler-backup
        app.kubernetes.io/name: dapr-scheduler-backup
        app.kubernetes.io/component: scheduler-backup
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/instance: dapr
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: "edge"
        dapr.io/control-plane: scheduler-backup
      annotations:
        dapr.io/control-plane: scheduler-backup
        dapr.io/config-checksum: "387a8bd6c995314e"
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /
        kubectl.kubernetes.io/default-container: dapr-scheduler-backup
    spec:
      serviceAccountName: dapr-scheduler-backup
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
        fsGroup: 65532
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/os, operator: In, values: [linux]}
                  - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      containers:
        - name: dapr-scheduler-backup
          image: ghcr.io/hyperdapr/dapr:edge
          command: [/scheduler, backup]
          args:
            - --log-level=info
            - --log-as-json=false
            - --enable-metrics=true
            - --metrics-port=9090
            - --mode=kubernetes
            - "--schedule=@hourly"
            - --keep=48
            - --scheduler-address=dapr-scheduler-server-a.dapr-system.svc.cluster.local:443
            - --trust-domain=cluster.local
            - --sentry-address=dapr-sentry.dapr-system.svc.cluster.local:443
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - {name: health, containerPort: 8080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          imagePullPolicy: IfNotPresent
          # After a crash the pod's status contains the last log lines.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
          livenessProbe:
            httpGet: {path: "/healthz?probe=liveness", port: health}
            failureThreshold: 5
            initialDelaySeconds: 180
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
            - name: backups
              mountPath: /var/run/data/dapr-scheduler-backup
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
            items:
              - {key: ca.crt, path: ca.crt}
        - name: dapr-identity-token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 7200
                  audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
        - name: backups
          persistentVolumeClaim:
            claimName: "dapr-scheduler-backup"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-placement-server
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-placement-server
    app.kubernetes.io/component: placement
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  serviceName: dapr-placement-server
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Retain
  selector:
    matchLabels:
      app: dapr-placement-server
  template:
    metadata:
      labels:
        app: dapr-placement-server
        app.kubernetes.io/name: dapr-placement-server
        app.kubernetes.io/component: placement
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/instance: dapr
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: "edge"
        dapr.io/control-plane: placement
      annotations:
        dapr.io/control-plane: placement
        dapr.io/config-checksum: "387a8bd6c995314e"
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /
    spec:
      serviceAccountName: dapr-placement
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/os, operator: In, values: [linux]}
                  - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      # The placement service does not use the API server.
      automountServiceAccountToken: false
      containers:
        - name: dapr-placement-server
          image: ghcr.io/hyperdapr/dapr:edge
          command: [/placement]
          args:
            - --log-level=info
            - --log-as-json=false
            - --enable-metrics=true
            - --metrics-port=9090
            - --mode=kubernetes
            - --id=$(POD_NAME)
            - --initial-cluster=dapr-placement-server-0=dapr-placement-server-0.dapr-placement-server.dapr-system.svc.cluster.local:8201
            - --port=50005
            - --inmem-store-enabled=true
            - --tls-enabled=true
            - --trust-domain=cluster.local
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address=dapr-sentry.dapr-system.svc.cluster.local:443
            - --max-api-level=10
            - --min-api-level=0
            - --replicationFactor=100
            - --keepalive-time=2s
            - --keepalive-timeout=3s
            - --disseminate-timeout=8s
            - --disseminate-coalesce-window=0s
            - --metadata-enabled=false
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - {name: api, containerPort: 50005, protocol: TCP}
            - {name: raft, containerPort: 8201, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          imagePullPolicy: IfNotPresent
          # After a crash the pod's status contains the last log lines.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
          livenessProbe:
            httpGet: {path: "/healthz?probe=liveness", port: health}
            failureThreshold: 5
            initialDelaySeconds: 180
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
            items:
              - {key: ca.crt, path: ca.crt}
        - name: dapr-identity-token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 7200
                  audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-scheduler-server
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-scheduler-server
    app.kubernetes.io/component: scheduler
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  serviceName: dapr-scheduler-server
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dapr-scheduler-server
  template:
    metadata:
      labels:
        app: dapr-scheduler-server
        app.kubernetes.io/name: dapr-scheduler-server
        app.kubernetes.io/component: scheduler
        app.kubernetes.io/part-of: dapr
        app.kubernetes.io/instance: dapr
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/version: "edge"
        dapr.io/control-plane: scheduler
      annotations:
        dapr.io/control-plane: scheduler
        dapr.io/config-checksum: "387a8bd6c995314e"
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /
        dapr.io/leaves-etcd: "true"
    spec:
      serviceAccountName: dapr-scheduler
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
        fsGroup: 65532
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/os, operator: In, values: [linux]}
                  - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
      # A pod that is scaled down waits until the first pod has removed it from etcd. Others end at once.
      terminationGracePeriodSeconds: 600
      containers:
        - name: dapr-scheduler-server
          image: ghcr.io/hyperdapr/dapr:edge
          command: [/scheduler]
          args:
            - --log-level=info
            - --log-as-json=false
            - --enable-metrics=true
            - --metrics-port=9090
            - --mode=kubernetes
            - --id=$(POD_NAME)
            - --port=50006
            - --tls-enabled=true
            - --trust-domain=cluster.local
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address=dapr-sentry.dapr-system.svc.cluster.local:443
            - --identity-directory-write=/var/run/dapr-identity
            - --watch-namespaces=true
            - --etcd-embed=true
            - --etcd-initial-cluster=dapr-scheduler-server-0=https://dapr-scheduler-server-0.dapr-scheduler-server.dapr-system.svc.cluster.local:2380
            - --etcd-data-dir=/var/run/data/dapr-scheduler/etcd
            - --etcd-client-port=2379
            - --etcd-space-quota=9.2E
            - --etcd-compaction-mode=revision
            - --etcd-compaction-retention=1000000
            - --etcd-snapshot-count=2000
            - --etcd-max-snapshots=5
            - --etcd-max-wals=5
            - --etcd-backend-batch-limit=10000
            - --etcd-backend-batch-interval=100ms
            - --etcd-max-txn-ops=10000
            - --etcd-experimental-bootstrap-defrag-threshold-megabytes=100
            - --etcd-initial-election-tick-advance=false
            - --etcd-metrics=basic
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: DAPR_SCHEDULER_IMPORTING
              valueFrom:
                configMapKeyRef: {name: dapr-scheduler-data, key: importing, optional: true}
            - name: DAPR_SCHEDULER_RECORDED_STORE
              valueFrom:
                configMapKeyRef: {name: dapr-scheduler-data, key: store, optional: true}
            - name: DAPR_SCHEDULER_RECORDED_CREATED
              valueFrom:
                configMapKeyRef: {name: dapr-scheduler-data, key: created, optional: true}
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - {name: api, containerPort: 50006, protocol: TCP}
            - {name: etcd-peer, containerPort: 2380, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            - {name: metrics, containerPort: 9090, protocol: TCP}
          imagePullPolicy: IfNotPresent
          # After a crash the pod's status contains the last log lines.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          livenessProbe:
            tcpSocket: {port: health}
            failureThreshold: 5
            initialDelaySeconds: 180
            periodSeconds: 10
          readinessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 1
          volumeMounts:
            - name: dapr-trust-bundle
              mountPath: /var/run/secrets/dapr.io/tls
              readOnly: true
            - name: dapr-identity-token
              mountPath: /var/run/secrets/dapr.io/sentrytoken
              readOnly: true
            - name: dapr-identity
              mountPath: /var/run/dapr-identity
            - name: jobs
              mountPath: /var/run/data/dapr-scheduler
      volumes:
        - name: dapr-trust-bundle
          configMap:
            name: dapr-trust-bundle
            items:
              - {key: ca.crt, path: ca.crt}
        - name: dapr-identity-token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 7200
                  audience: "spiffe://cluster.local/ns/dapr-system/dapr-sentry"
        - name: dapr-identity
          emptyDir: {medium: Memory}
  # The claims outlive this StatefulSet. Their name is not Dapr's, whose volumes have another format.
  volumeClaimTemplates:
    - metadata:
        name: jobs
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: dapr-sidecar-injector
  labels:
    app.kubernetes.io/name: dapr-sidecar-injector
    app.kubernetes.io/component: injector
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
  annotations:
    # AKS would rewrite the namespaceSelector, and a server-side apply would then conflict with it.
    admissions.enforcer/disabled: "true"
webhooks:
  - name: sidecar-injector.dapr.io
    # The injector adds its certificate, which an upgrade leaves alone.
    clientConfig:
      service:
        namespace: dapr-system
        name: dapr-sidecar-injector
        path: /mutate
        port: 443
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
    failurePolicy: Ignore
    sideEffects: NoneOnDryRun # the injector creates events
    reinvocationPolicy: IfNeeded
    admissionReviewVersions: [v1, v1beta1]
    # With failurePolicy Fail, the API server refuses matching pods while no injector
    # answers. So the webhook excludes the control plane, which includes the injector, and kube-system.
    objectSelector:
      matchExpressions:
      - key: dapr.io/control-plane
        operator: DoesNotExist
    matchConditions:
      - name: asks-for-a-sidecar
        expression: has(object.metadata.annotations) && 'dapr.io/enabled' in object.metadata.annotations
      - name: outside-the-system
        expression: "!(request.namespace in ['dapr-system', 'kube-system'])"
---
apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata:
  name: daprsystem
  namespace: dapr-system
  labels:
    app.kubernetes.io/name: dapr-config
    app.kubernetes.io/component: config
    app.kubernetes.io/part-of: dapr
    app.kubernetes.io/instance: dapr
    app.kubernetes.io/managed-by: Helm
spec:
  mtls:
    enabled: true
    workloadCertTTL: "24h"
    allowedClockSkew: "15m"
    controlPlaneTrustDomain: "cluster.local"
    sentryAddress: "dapr-sentry.dapr-system.svc.cluster.local:443"
