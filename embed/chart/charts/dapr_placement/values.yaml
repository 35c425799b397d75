# The number of pods without high availability. An even number is rounded up to the next odd one.
replicaCount: 1
# The minimum log level.
logLevel: info
# The image's name in global.registry, or a full name with a slash.
image:
  name: dapr
# Like global.ha.enabled, but only for the placement service.
ha: false
# Runs no pods, for clusters without actors.
scaleZero: false

# No effect: sidecars of all API levels get the same tables.
maxActorApiLevel: 10
# No effect: sidecars of all API levels get the same tables.
minActorApiLevel: 0
# The number of positions of each host on the hash ring.
replicationFactor: 100
# Placement pings a sidecar after this time without a message: 1s to 10s.
keepAliveTime: 2s
# Placement disconnects a sidecar that does not respond to a ping in this time: 1s to 10s.
keepAliveTimeout: 3s
# Placement disconnects a sidecar that does not acknowledge new tables in this time.
disseminateTimeout: 8s
# Placement collects changes for this time before it sends new tables.
disseminateCoalesceWindow: 0s
# Serves the placement tables on the health port.
metadataEnabled: false

# Keeps the Raft log in memory. That loses nothing, because a new leader gets all data from
# the sidecars again. false stores the log on a volume of each pod.
cluster:
  forceInMemoryLog: true
  # Where the volume with the Raft log is mounted.
  logStorePath: /var/run/dapr/raft-log
  # No effect: the control plane runs only on Linux.
  logStoreWinPath: C:\raft-log
# The volume for the Raft log, if cluster.forceInMemoryLog is false. An empty class means the default.
volumeclaims:
  storageSize: 1Gi
  storageClassName: ""
# The group that owns the volume. On OpenShift, the namespace determines the group unless you change this
# value.
fsGroup: 65532

# Annotations of the StatefulSet.
statefulsetAnnotations: {}
service:
  # Annotations of the Service.
  annotations: {}
ports:
  # The protocol of the Service's ports.
  protocol: TCP
  # The port for sidecars.
  apiPort: 50005
  # The port on which the pods reach each other.
  raftRPCPort: 8201

# Kubernetes refuses to run the container as root.
runAsNonRoot: true
# The resources of the container, as in a pod.
resources:
  requests: {cpu: 10m, memory: 16Mi}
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
