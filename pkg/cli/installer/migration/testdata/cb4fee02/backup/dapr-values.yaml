dapr_scheduler:
  etcdClientEndpoints:
  - etcd:2379
  etcdClientPassword: right
  etcdClientUsername: dapr
  etcdEmbed: false
global:
  ha:
    enabled: true
  tag: 1.18.1
