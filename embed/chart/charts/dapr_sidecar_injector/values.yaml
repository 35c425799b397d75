# Installs the injector. Without it, pods get a sidecar only from "dapr inject".
enabled: true
# The number of pods. With global.ha.enabled, global.ha.replicaCount applies instead.
replicaCount: 1
# The minimum log level.
logLevel: info
# The sidecar's image.
image:
  name: dapr
# The injector's image.
injectorImage:
  name: dapr

# What happens to pods that ask for a sidecar while no injector responds. Ignore: they start without a
# sidecar. Fail: they are refused.
webhookFailurePolicy: Ignore
# PEM certificates of the authority that signs the API server's client certificate for webhooks. The
# injector then accepts no other clients. Only works if the API server has such a certificate; see
# "Authenticate API servers" in the Kubernetes documentation of admission webhooks.
webhookClientCA: ""
# Label selectors for the pods and the namespaces that get sidecars. Empty means all. The
# control plane, its namespace and kube-system are always excluded.
objectSelector: {}
# Like objectSelector, for the labels of namespaces.
namespaceSelector: {}
# Pods get a sidecar only when a controller of Kubernetes creates them, such as that of
# Deployments. These service accounts may create such pods too. Comma-separated list of
# "namespace:name", where "*" matches any characters.
allowedServiceAccounts: ""
# More entries like those of allowedServiceAccounts.
allowedServiceAccountsPrefixNames: ""
# The cluster's domain. Empty means that the injector detects it.
kubeClusterDomain: ""

# When nodes pull the image of the sidecars.
sidecarImagePullPolicy: IfNotPresent
# Kubernetes refuses to run a sidecar as root.
sidecarRunAsNonRoot: true
# The user ID of the sidecars. Empty means that of the pod or the image.
sidecarRunAsUser: ""
# The group ID of the sidecars. Empty means that of the pod or the image.
sidecarRunAsGroup: ""
# The sidecars have a read-only root file system.
sidecarReadOnlyRootFilesystem: true
# The sidecars drop all Linux capabilities.
sidecarDropALLCapabilities: true
# The CPU request of a sidecar whose pod sets neither a request nor a limit for it, and whose namespace
# has no LimitRange. Empty means none.
sidecarCPURequest: 10m
# Like sidecarCPURequest, but for memory.
sidecarMemoryRequest: 64Mi
# Runs the sidecar as a native sidecar (a restartable init container): it starts before the app and ends after
# it, and Jobs can complete. Clusters before Kubernetes 1.29 always get a normal container.
nativeSidecar: true
# Gives a sidecar the address of its pod in DAPR_HOST_IP.
enableK8sDownwardAPIs: false
# Tolerations as JSON. In pods that have one of them, the sidecar's program is set as the
# container's command instead of its first argument.
ignoreEntrypointTolerations: ""

# Annotations of the Deployment.
deploymentAnnotations: {}
service:
  # The type of the Service.
  type: ClusterIP
  # Annotations of the Service.
  annotations: {}
# Uses the node's network, for clusters whose API server cannot reach pods. An update of a single
# replica then needs a second node.
hostNetwork: false
# The port of the webhook in the pod.
port: 4000
# The port of the health checks.
healthzPort: 8080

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
