# All values that the README of the official chart documents, with typical settings.
global:
  registry: ghcr.io/dapr
  tag: 1.18.0
  logAsJson: true
  imagePullPolicy: IfNotPresent
  imagePullSecrets: []
  ha:
    enabled: true
    replicaCount: 2
    disruption: {minimumAvailable: "", maximumUnavailable: 25%}
  prometheus: {enabled: true, port: 9090}
  mtls:
    enabled: true
    workloadCertTTL: 24h
    allowedClockSkew: 15m
    controlPlaneTrustDomain: cluster.local
    sentryAddress: dapr-sentry.dapr-system.svc:443
    mountSentryToken: false
  extraVolumes: {sentry: [], placement: [], operator: [], injector: [], scheduler: []}
  extraVolumeMounts: {sentry: [], placement: [], operator: [], injector: [], scheduler: []}
  dnsSuffix: .cluster.local
  daprControlPlaneOs: linux
  daprControlPlaneArch: amd64
  nodeSelector: {}
  tolerations: []
  labels: {}
  k8sLabels: {}
  issuerFilenames: {ca: ca.crt, cert: issuer.crt, key: issuer.key}
  actors: {enabled: true, serviceName: placement}
  reminders: {serviceName: ""}
  seccompProfile: ""
  rbac: {namespaced: false}
  argoRolloutServiceReconciler: {enabled: false}
  priorityClassName: ""
  scheduler: {enabled: true}

dapr_operator:
  replicaCount: 1
  logLevel: DEBUG
  watchInterval: 2m
  maxPodRestartsPerMinute: 20
  image: {name: operator}
  runAsNonRoot: false
  resources: {}
  debug: {enabled: true}
  serviceReconciler: {enabled: true}
  watchNamespace: ""
  deploymentAnnotations: {}
  apiService: {annotations: {}, type: ClusterIP}
  webhookService: {annotations: {}, type: ClusterIP}
  extraEnvVars: {}

dapr_placement:
  ha: true
  replicationFactor: 100
  logLevel: DEBUG
  image: {name: placement}
  cluster:
    forceInMemoryLog: false
    logStorePath: /var/run/dapr/raft-log
    logStoreWinPath: C:\raft-log
  volumeclaims: {storageSize: 1Gi, storageClassName: ""}
  maxActorApiLevel: -1
  minActorApiLevel: 0
  scaleZero: false
  runAsNonRoot: false
  fsGroup: 65532
  resources: {}
  debug: {enabled: true}
  metadataEnabled: false
  statefulsetAnnotations: {}
  service: {annotations: {}}
  extraEnvVars: {}
  keepAliveTime: 2s
  keepAliveTimeout: 3s
  disseminateTimeout: 2s

dapr_rbac:
  secretReader: {enabled: true, namespace: default}

dapr_scheduler:
  logLevel: info
  cluster: {inMemoryStorage: false, storageSize: 1Gi}
  workers: 128

dapr_sentry:
  replicaCount: 1
  logLevel: DEBUG
  image: {name: sentry}
  tls:
    issuer: {certPEM: "", keyPEM: ""}
    root: {certPEM: ""}
  runAsNonRoot: false
  resources: {}
  debug: {enabled: true}
  deploymentAnnotations: {}
  service: {annotations: {}, type: ClusterIP}

dapr_sidecar_injector:
  enabled: true
  sidecarImagePullPolicy: IfNotPresent
  replicaCount: 1
  logLevel: DEBUG
  image: {name: daprd}
  injectorImage: {name: injector}
  webhookFailurePolicy: Ignore
  runAsNonRoot: false
  sidecarRunAsNonRoot: false
  sidecarRunAsUser: 1000
  sidecarRunAsGroup: 1000
  sidecarReadOnlyRootFilesystem: true
  enableK8sDownwardAPIs: true
  sidecarDropALLCapabilities: false
  allowedServiceAccounts: ns1:account1,ns2:account2
  allowedServiceAccountsPrefixNames: ns1*:account*
  resources: {}
  debug: {enabled: true}
  kubeClusterDomain: cluster.local
  ignoreEntrypointTolerations: '[{"effect":"NoSchedule","key":"azure.com/aci"}]'
  hostNetwork: false
  healthzPort: 8080
  deploymentAnnotations: {}
  service: {annotations: {}, type: ClusterIP}
  extraEnvVars: {}
  objectSelector: {matchLabels: {foo: bar}}
  namespaceSelector:
    matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}]

dapr_dashboard:
  runAsNonRoot: false
  logLevel: DEBUG
  serviceType: NodePort
