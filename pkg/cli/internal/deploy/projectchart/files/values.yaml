# "dapr deploy" fills images, apps, resources and the components of the servers from the run file.

# The images that are built from the project's Dockerfiles, by name.
images: {}
# The registry to which they are pushed. "dapr deploy" reads it from the last revision.
registry: ""
# The names of the values from --values and --set. "dapr deploy" asks before it drops one of the last revision.
overrides: []
# The CPU architecture of these images, such as amd64. Their pods run only on such nodes.
architecture: ""
# The names of the Secrets with which nodes pull images.
imagePullSecrets: []

# The apps, by app ID. Each can also set the fields of defaults.
apps: {}

defaults:
  replicas: 1
  # true leaves the number of replicas to an autoscaler.
  autoscaled: false
  # An app that crashes within this time fails the deployment.
  minReadySeconds: 10
  # How long an app still serves after its pod has begun to stop. It needs Kubernetes 1.30.
  drainSeconds: 10
  resources: {requests: {cpu: 50m, memory: 128Mi}}
  # It meets the Pod Security Standard "restricted".
  securityContext:
    runAsNonRoot: true
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}
    seccompProfile: {type: RuntimeDefault}
  # The variables of the app.
  env: {}
  # The name of a Secret with more variables, beside RELEASE-env-APP.
  envSecret: ""
  # The annotations of the pod, such as dapr.io/log-level.
  annotations: {}
  # More fields of the pod, such as serviceAccountName or tolerations.
  pod: {}

# Components, Configurations, Subscriptions and other resources, as whole objects.
resources: []

postgres:
  # The Components that use the server, without the settings of their connection.
  components: []
  # The name of a Secret whose key connectionString leads to your own server. The release then has none.
  connectionSecret: ""
  image: postgres:17-alpine
  user: 70
  size: 8Gi
  storageClass: ""
  resources: {requests: {cpu: 100m, memory: 256Mi}}

redis:
  components: []
  # HOST:PORT of your own server. The release then has none.
  host: ""
  # The name of a Secret whose key password belongs to that server.
  passwordSecret: ""
  tls: false
  image: redis:7-alpine
  user: 999
  size: 2Gi
  # Above this much data, such as 1gb, Redis refuses writes. The default is a quarter of the size.
  maxMemory: ""
  storageClass: ""
  resources: {requests: {cpu: 50m, memory: 64Mi}}
