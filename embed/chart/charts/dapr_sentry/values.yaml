# The number of pods. With global.ha.enabled, global.ha.replicaCount applies instead.
replicaCount: 1
# The minimum log level.
logLevel: info
# The image's name in global.registry, or a full name with a slash.
image:
  name: dapr
# Where sentry runs.
mode: kubernetes
# Additional command line arguments.
extraArgs: []

# Your own certificate authority in PEM: set all three values or none. By default sentry
# creates a certificate authority at its first start, and upgrades keep it. These values
# apply when they change, so upgrades also keep certificates that were renewed since.
tls:
  issuer:
    certPEM: ""
    keyPEM: ""
  root:
    certPEM: ""
  # Sentry renews a certificate authority that Hyperdapr created, after half of its lifetime. It never renews your own.
  autoRenew: true
  # The trust domain of sentry's own identity. Empty means global.mtls.controlPlaneTrustDomain.
  trustDomain: ""
jwt:
  # Sentry issues JWTs in addition to certificates.
  enabled: false
  # The name of the key that signs JWTs, in the Secret dapr-trust-bundle.
  keyFilename: jwt.key
  # The name of the keys that verify JWTs, in the trust bundle.
  jwksFilename: jwks.json
  # The issuer of JWTs. Empty means none.
  issuer: ""
  # The algorithm that signs JWTs.
  signingAlgorithm: RS256
  # The ID of the key that signs JWTs. Empty means its SHA-256 thumbprint.
  keyID: ""
oidc:
  # Sentry publishes the keys that verify JWTs through OIDC discovery.
  enabled: false
  # Where the OIDC server listens.
  server:
    port: 9080
    address: 0.0.0.0
  # The URL of the keys in the discovery document. Empty means that of this server.
  jwksURI: ""
  # A prefix for the paths of the OIDC server.
  pathPrefix: ""
  # The host names that OIDC requests may use. If the list is not empty, the X-Forwarded-Host header takes
  # precedence over Host, also when the default issuer is derived from it. Empty means all.
  allowedHosts: []
  # TLS for the OIDC server. Without files, it has a certificate of this authority.
  tls:
    enabled: true
    certFile: ""
    keyFile: ""

# Annotations of the Deployment.
deploymentAnnotations: {}
service:
  # The type of the Service.
  type: ClusterIP
  # Annotations of the Service.
  annotations: {}
ports:
  # The protocol of the Service's ports.
  protocol: TCP
  # The port of the Service. Sidecars expect 443.
  port: 443
  # The port of the API in the pod.
  targetPort: 50001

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
