# The control plane for production, on three or more nodes. docs/guide/production.md explains each value.
#   dapr init -k -n NAMESPACE --values values.yaml --wait
# GKE Autopilot rejects required anti-affinity for a pod with less than 500m of CPU. There, add:
#   --set global.ha.podAntiAffinityPolicy=preferred
global:
  ha:
    enabled: true
    podAntiAffinityPolicy: required
    topologyKey: kubernetes.io/hostname  # with nodes in three zones: topology.kubernetes.io/zone

networkPolicy:
  enabled: true

dapr_scheduler:
  postgresql:
    secretName: scheduler-database       # in the control plane's namespace, with the key connectionString
  resources:
    requests: {memory: 512Mi}
dapr_placement:
  resources:
    requests: {memory: 128Mi}
dapr_operator:
  resources:
    requests: {memory: 128Mi}
dapr_sentry:
  resources:
    requests: {memory: 64Mi}
dapr_sidecar_injector:
  resources:
    requests: {memory: 64Mi}

# If the cluster has the Prometheus Operator:
# podMonitor: {enabled: true}
# alerts: {enabled: true}
