# Values for all services. Each service has more values in charts/*/values.yaml. Set them
# under the name of that directory:
#   --set dapr_sentry.logLevel=debug
# values.schema.json lists all values. Unknown values are refused.
global:
  # The image of every service and of the sidecar is <registry>/<image.name>:<tag>. An
  # image.name with a slash is a full image name and is used unchanged.
  registry: ghcr.io/hyperdapr
  # The tag of the image. "dapr init" and "dapr upgrade" set it to their own version.
  tag: edge
  # NAME:TAG@DIGEST. Wherever the image is NAME:TAG, the cluster pulls it by this digest. A
  # release sets it to its own image. Set it to "" for nodes that know the image only by its tag.
  pinnedImage: ""
  # When nodes pull the image of the control plane.
  imagePullPolicy: IfNotPresent
  # The Secrets with which the image is pulled. The control plane's pods and all pods with a sidecar
  # name them, so create them in each of these namespaces.
  imagePullSecrets: ""

  # The DNS suffix of Services, which follows NAME.NAMESPACE.svc.
  dnsSuffix: .cluster.local
  # The services write their logs as JSON.
  logAsJson: false

  # High availability: several pods of each service, on different nodes if possible.
  ha:
    enabled: false
    # The placement service needs an odd number of pods, so it gets one more pod when this
    # number is even. The scheduler gets three, or two with PostgreSQL.
    replicaCount: 3
    # The node label that defines the topology domains across which the pods are spread.
    topologyKey: topology.kubernetes.io/zone
    # "preferred" or "required". With "required" a pod stays pending if every topology
    # domain already has a pod of the same service.
    podAntiAffinityPolicy: preferred
    # Limits for node drains. minimumAvailable takes precedence when both are set.
    disruption:
      minimumAvailable: ""
      maximumUnavailable: 25%

  mtls:
    # Mutual TLS between sidecars, and with the control plane.
    enabled: true
    # How long the certificate of a sidecar or a service is valid.
    workloadCertTTL: 24h
    # How far the clocks of nodes may differ when they check certificates.
    allowedClockSkew: 15m
    # The trust domain in the SPIFFE IDs of the control plane.
    controlPlaneTrustDomain: cluster.local
    # The HOST:PORT of the certificate authority. Empty means the Service dapr-sentry.
    sentryAddress: ""
    # Also mounts the Secret dapr-trust-bundle as a volume in sentry's pods.
    mountSentryVolume: true
    # No effect: control plane pods always need the token to get their certificates.
    mountSentryToken: true
  # Keys in the Secret dapr-trust-bundle.
  issuerFilenames:
    ca: ca.crt
    cert: issuer.crt
    key: issuer.key

  rbac:
    # Restricts the control plane to its own namespace. Only apps in that namespace can use
    # it then.
    namespaced: false

  prometheus:
    # The services serve metrics, and their pods have the annotations for Prometheus.
    enabled: true
    # The port of the services' metrics.
    port: 9090

  actors:
    # Installs the placement service, which actors and workflows need.
    enabled: true
    # The service that places actors.
    serviceName: placement
  reminders:
    # No effect: the scheduler always keeps the reminders.
    serviceName: ""
  # Jobs and actor reminders need the scheduler.
  scheduler:
    enabled: true
    # Leaves the scheduler out. "dapr init" and "dapr upgrade" set this while the cluster has
    # no volume for it.
    awaitsStorage: false
    placement:
      # No effect: placement always has pods of its own, and actors work the same.
      enabled: false

  operator:
    # Allows the watchdog to label pods that have a sidecar, so that it skips them later.
    watchdogCanPatchPodLabels: false
  # The operator also maintains the Service APP-dapr for apps that are Argo Rollouts.
  argoRolloutServiceReconciler:
    enabled: false

  # The operating system of the control plane's nodes.
  daprControlPlaneOs: linux
  # The CPU architecture of the control plane's nodes. Empty means amd64 or arm64.
  daprControlPlaneArch: ""
  # The PriorityClass of the control plane's pods.
  priorityClassName: ""
  # Labels that the nodes of the control plane must have.
  nodeSelector: {}
  # Tolerations of the control plane's pods.
  tolerations: []
  # Labels for the control plane's pods.
  labels: {}
  # Labels for all objects.
  k8sLabels: {}
  # RuntimeDefault or Unconfined. Empty means RuntimeDefault. The restricted pod security
  # profile refuses Unconfined.
  seccompProfile: RuntimeDefault

  # More volumes for the pods of each service.
  extraVolumes: {operator: [], placement: [], sentry: [], injector: [], scheduler: []}
  # More volume mounts for the container of each service.
  extraVolumeMounts: {operator: [], placement: [], sentry: [], injector: [], scheduler: []}
  # More containers for the pods of each service.
  extraContainers: {operator: [], placement: [], sentry: [], injector: [], scheduler: []}
  # Init containers for the pods of each service.
  initContainers: {operator: [], placement: [], sentry: [], injector: [], scheduler: []}

# NetworkPolicies that limit who may connect to the control plane. They select no pod of an app, and do not limit
# outgoing connections.
networkPolicy:
  # Creates one policy for each service.
  enabled: false
  # NetworkPolicy peers that may call the services like pods with an injected sidecar, such as an ipBlock for
  # sidecars on the host's network or outside the cluster.
  extraSidecars: []
  # NetworkPolicy peers from which the API server calls the two webhooks. Empty means anywhere.
  apiServer: []
  # NetworkPolicy peers that may read metrics. Empty means anywhere.
  monitoring: []
  # More ingress rules for every service, such as one for the port of a mesh.
  extraIngress: []

# PodMonitors for the Prometheus Operator, whose CustomResourceDefinitions must exist.
podMonitor:
  # Creates one PodMonitor for the control plane, and one for the sidecars.
  enabled: false
  # Scrapes the sidecars too. The alerts about apps need their metrics.
  sidecars: true
  # The namespaces of your apps, for a Prometheus that isolates namespaces, as OpenShift's does. Each must
  # exist, and gets its own PodMonitor and alert rules for sidecars. Empty means one PodMonitor for all
  # namespaces.
  namespaces: []
  # The time between two scrapes. Empty means that of Prometheus.
  interval: ""
  # The labels by which your Prometheus selects PodMonitors.
  labels: {}
  # The managed Prometheus of AKS reads azmonitoring.coreos.com/v1.
  apiVersion: monitoring.coreos.com/v1

# The alert rules in the chart's file alerts.yaml, for the Prometheus Operator.
alerts:
  # Creates the PrometheusRule.
  enabled: false
  # The labels by which your Prometheus selects PrometheusRules.
  labels: {}
  # The names of alerts to leave out.
  disabled: []

# The Grafana dashboards in the chart's directory dashboards, for the sidecar of Grafana's chart.
grafanaDashboards:
  # Creates one ConfigMap for each dashboard.
  enabled: false
  # The namespace of the ConfigMaps, for a Grafana that searches only its own. It must exist. Empty means that of
  # the control plane.
  namespace: ""
  # More labels for the ConfigMaps. They have the label grafana_dashboard: "1", whose value you can override.
  labels: {}
  # Annotations for the ConfigMaps, such as the one that selects a folder in Grafana.
  annotations: {}

# Scheduled exports of the scheduler's jobs and reminders, to a volume of their own. They need mTLS.
schedulerBackup:
  # Runs the Deployment dapr-scheduler-backup. Its volume claim outlives it. With auto, it runs if the scheduler's
  # volumes have the only copy of the jobs, and mTLS is on.
  enabled: auto
  # Six cron fields in UTC that begin with the second, a name such as @daily, or "@every 30m".
  schedule: "@hourly"
  # The number of backups to keep. If the scheduler loses its data, the last backup from before the loss is
  # kept too.
  keep: 48
  # The size of the claim. It must hold two backups more than "keep". It can grow, but not shrink.
  storageSize: 8Gi
  # The class of the claim. Empty means the cluster's default StorageClass or, with enabled: auto, the scheduler's class.
  storageClassName: ""
  # The name of a volume claim of your own, which is used in place of a new one.
  existingClaim: ""
  # The requests and limits of the container.
  resources:
    requests: {cpu: 10m, memory: 64Mi}
