dapr_rbac:
  secretReader:
    enabled: true
dapr_scheduler:
  etcdClientEndpoints:
  - etcd:2379
  etcdClientPassword: right
  etcdClientUsername: dapr
  etcdEmbed: false
  replicaCount: 3
global:
  ha:
    enabled: true
  mtls:
    enabled: true
    workloadCertTTL: 1h
