# The number of pods: 1 or 3, and with PostgreSQL also 2. 0 means 1 or, with global.ha.enabled, 3 on etcd and 2 on
# PostgreSQL. The jobs are kept when the number changes.
replicaCount: 0
# The minimum log level.
logLevel: info
# The image's name in global.registry, or a full name with a slash.
image:
  name: dapr

postgresql:
  # A Secret in the control plane's namespace with a connection string. The scheduler then keeps its jobs in that
  # database, and needs no etcd and no volume. "dapr upgrade -k" moves the jobs when you set or clear this value.
  secretName: ""
  # The key of the connection string. All keys of the Secret are files in /var/run/secrets/dapr.io/postgresql.
  secretKey: connectionString
# Gives the scheduler both etcd and PostgreSQL, and moves its jobs to the one that you name. Set it for one rollout
# if you change the store with Helm or GitOps.
moveJobsTo: ""

cluster:
  # The StorageClass of the volumes. Empty means the cluster's default.
  storageClassName: ""
  # The size of new volume claims, at least 1Gi. To grow an existing volume, edit its claim. A Helm upgrade
  # keeps the size that was installed. With plain manifests, Kubernetes rejects a change of the size.
  storageSize: 16Gi
  # Runs one member without a volume. All jobs and reminders are lost when its pod ends.
  inMemoryStorage: false
  # Where the volume is mounted.
  etcdDataDirPath: /var/run/data/dapr-scheduler
  # No effect: the control plane runs only on Linux.
  etcdDataDirWinPath: C:\dapr-scheduler

# false uses your own etcd, and needs no volumes.
etcdEmbed: true
# The addresses of your own etcd.
etcdClientEndpoints: []
# The user of your own etcd.
etcdClientUsername: ""
# The password of that user. The chart puts it into a Secret.
etcdClientPassword: ""

# The size of the embedded etcd's data at which the scheduler takes no more jobs.
etcdSpaceQuota: 9.2E
# Whether etcdCompactionRetention is a duration (periodic) or a number of revisions.
etcdCompactionMode: revision
# The maximum amount of history that the embedded etcd keeps.
etcdCompactionRetention: "1000000"
# The number of transactions between two snapshots.
etcdSnapshotCount: 2000
# The number of snapshot files to keep. 0 keeps all.
etcdMaxSnapshots: 5
# The number of log files of 64 MB to keep. 0 keeps all.
etcdMaxWals: 5
# The maximum number of operations before the database file is written.
etcdBackendBatchLimit: 10000
# The longest time before the database file is written.
etcdBackendBatchInterval: 100ms
# The maximum number of operations in a transaction.
etcdMaxTxnOps: 10000
# Defragments the database when that frees this many megabytes. With 0, only when the storage is full.
etcdDefragThresholdMB: 100
# Holds etcd's first election sooner.
etcdInitialElectionTickAdvance: false
# "extensive" adds histograms of etcd's calls to the metrics.
etcdMetrics: basic

# The external scaler from which KEDA reads the demand of apps. Its port has no TLS, and gives only counts.
scaler:
  # Opens the port 50008, behind the Service dapr-scheduler-scaler.
  enabled: false
  # KEDA's namespace. With networkPolicy.enabled, only its pods reach the port. The default also
  # admits KEDA's operator in kube-system and openshift-keda, where the add-ons of AKS and OpenShift run.
  namespace: keda

# More flags, such as --etcd-client-ca-file with a file from global.extraVolumes.scheduler.
extraArgs: []
# No effect: the scheduler has no pool of workers.
workers: 2048
# The HOST:PORT that sidecars are told to connect to, such as that of a gateway. Empty means
# the pod of the leader.
overrideBroadcastHostPort: ""

# Annotations of the StatefulSet.
statefulsetAnnotations: {}
service:
  # Annotations of the Service.
  annotations: {}
ports:
  # The protocol of the Service's ports.
  protocol: TCP
  # The port of the embedded etcd for etcdctl. It listens on loopback only.
  etcdGRPCClientPort: 2379
  # The port on which the members of etcd reach each other.
  etcdGRPCPeerPort: 2380

securityContext:
  # Kubernetes refuses to run the container as root.
  runAsNonRoot: true
  # The group that may write to the volume. OpenShift chooses it unless you name another one.
  fsGroup: 65532
# The resources of the container, as in a pod.
resources:
  requests: {cpu: 10m, memory: 32Mi}
# More environment variables of the container, by name.
extraEnvVars: {}
# How Kubernetes spreads the pods, as in a pod.
topologySpreadConstraints: []
# The timing of the liveness probe.
livenessProbe: {initialDelaySeconds: 180, periodSeconds: 10, failureThreshold: 5}
# The timing of the readiness probe.
readinessProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 3}
# No effect: the image contains no debugger.
debug: {enabled: false, port: 40000, initialDelaySeconds: 3}
