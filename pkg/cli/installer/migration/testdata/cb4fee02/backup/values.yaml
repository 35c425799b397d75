dapr_operator:
  watchInterval: "0"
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
dapr_sidecar_injector:
  ignoreEntrypointTolerations: '[{"effect":"NoSchedule","key":"alibabacloud.com/eci"},{"effect":"NoSchedule","key":"azure.com/aci"},{"effect":"NoSchedule","key":"aws"},{"effect":"NoSchedule","key":"huawei.com/cci"}]'
  kubeClusterDomain: cluster.local
  nativeSidecar: false
  sidecarCPURequest: ""
  sidecarDropALLCapabilities: false
  sidecarMemoryRequest: ""
global:
  ha:
    enabled: true
  mtls:
    enabled: true
    workloadCertTTL: 1h
