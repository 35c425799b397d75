# The number of pods. With global.ha.enabled, global.ha.replicaCount applies instead.
replicaCount: 1
# The minimum log level.
logLevel: info
# The image's name in global.registry, or a full name with a slash.
image:
  name: dapr
# The watchdog deletes pods that should have a sidecar but were created while no injector
# was running, so that their controller creates them again. This is the time between two
# checks. "0" turns the watchdog off, "once" checks only at the start of the operator.
watchInterval: 30s
# The maximum number of pods that the watchdog deletes in a minute.
maxPodRestartsPerMinute: 20
# The only namespace to serve. Empty means all.
watchNamespace: ""
# The operator maintains the Service APP-dapr for each app. Sidecars find each other through it.
serviceReconciler:
  enabled: true

# Annotations of the Deployment.
deploymentAnnotations: {}
# The type and the annotations of the Service for sidecars.
apiService:
  type: ClusterIP
  annotations: {}
# The type and the annotations of the Service for the conversion webhook.
webhookService:
  type: ClusterIP
  annotations: {}
ports:
  # The protocol of the Service's ports.
  protocol: TCP
  # The port of the Service. Sidecars expect 443.
  port: 443
  # The port of the API in the pod.
  targetPort: 6500
# Uses the node's network, for clusters whose API server cannot reach the conversion webhook in a pod. The
# operator then takes the node's ports 6500, 19443 and hostPorts, and an update stops an old pod before it
# starts a new one.
hostNetwork: false
# With hostNetwork, the ports for health checks and metrics. They differ from the usual ports, which the
# injector may use on the same node.
hostPorts:
  healthz: 8081
  metrics: 9091

# Kubernetes refuses to run the container as root.
runAsNonRoot: true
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
