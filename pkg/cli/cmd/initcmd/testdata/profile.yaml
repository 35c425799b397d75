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
