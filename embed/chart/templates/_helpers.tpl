{{- /*
Templates shared by the services. Each takes a dictionary: "root" is the context of
the sub-chart, "service" the short name of the service, such as "operator", and
"name" the name of its objects, such as "dapr-operator".
*/ -}}

{{- /* The full name of an image. "image" is the value that describes it. */ -}}
{{- define "dapr.image" -}}
{{- if contains "/" .image.name -}}
{{ .image.name }}
{{- else -}}
{{- $global := .root.Values.global -}}
{{- $name := printf "%s/%s:%s" $global.registry .image.name $global.tag -}}
{{- $pinned := $global.pinnedImage | default "" -}}
{{ hasPrefix (print $name "@") $pinned | ternary $pinned $name }}
{{- end -}}
{{- end -}}

{{- /*
Labels, annotations and other maps whose values must be strings. --set and YAML would
read true and 5 as other types.
*/ -}}
{{- define "dapr.texts" -}}
{{- range $name, $value := . }}
{{ $name }}: {{ $value | toString | quote }}
{{- end }}
{{- end -}}

{{- define "dapr.labels" -}}
app.kubernetes.io/name: {{ .name }}
app.kubernetes.io/component: {{ .service }}
app.kubernetes.io/part-of: dapr
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- include "dapr.texts" .root.Values.global.k8sLabels }}
{{- end -}}

{{- define "dapr.podLabels" -}}
app: {{ .name }}
{{ include "dapr.labels" . }}
app.kubernetes.io/version: {{ .root.Values.global.tag | trunc 63 | trimAll "-_." | quote }}
dapr.io/control-plane: {{ .service }}
{{- include "dapr.texts" .root.Values.global.labels }}
{{- end -}}

{{- /* The checksum restarts a service when settings change that it reads only at its start. */ -}}
{{- define "dapr.podAnnotations" -}}
dapr.io/control-plane: {{ .service }}
dapr.io/config-checksum: {{ toJson .root.Values.global.mtls | sha256sum | trunc 16 | quote }}
{{- if .root.Values.global.prometheus.enabled }}
prometheus.io/scrape: "true"
prometheus.io/port: {{ include "dapr.metricsPortNumber" . | quote }}
prometheus.io/path: /
{{- end }}
{{- end -}}

{{- define "dapr.replicas" -}}
{{- if .root.Values.global.ha.enabled -}}
{{ .root.Values.global.ha.replicaCount }}
{{- else -}}
{{ .root.Values.replicaCount }}
{{- end -}}
{{- end -}}

{{- /*
The fields of a Deployment that say how many pods run. By default, an update starts a pod before it ends one. If each
topology domain has a pod and may have only one, the new pod would stay pending. "onePerNode" says that the
node's ports have this effect.
*/ -}}
{{- define "dapr.scale" -}}
{{- $ha := .root.Values.global.ha -}}
replicas: {{ include "dapr.replicas" . }}
{{- if or .onePerNode (and $ha.enabled (hasPrefix "required" $ha.podAntiAffinityPolicy)) }}
strategy:
  rollingUpdate:
    maxUnavailable: 1
{{- end }}
{{- end -}}

{{- /* Address and identity of the certificate authority. */ -}}
{{- define "dapr.sentryAddress" -}}
{{ .root.Values.global.mtls.sentryAddress | default (printf "dapr-sentry.%s.svc%s:443" .root.Release.Namespace .root.Values.global.dnsSuffix) }}
{{- end -}}

{{- define "dapr.sentryID" -}}
spiffe://{{ .root.Values.global.mtls.controlPlaneTrustDomain }}/ns/{{ .root.Release.Namespace }}/dapr-sentry
{{- end -}}

{{- /* The names in imagePullSecrets, with commas between them. It takes the global values. */ -}}
{{- define "dapr.pullSecrets" -}}
{{- $names := list -}}
{{- with .imagePullSecrets -}}
{{- range kindIs "string" . | ternary (list .) . -}}
{{- $names = append $names (kindIs "map" . | ternary (get (kindIs "map" . | ternary . dict) "name") .) -}}
{{- end -}}
{{- end -}}
{{ join "," $names }}
{{- end -}}

{{- /* The fields of a pod, except its containers and volumes. */ -}}
{{- define "dapr.pod" -}}
{{- $global := .root.Values.global -}}
serviceAccountName: dapr-{{ .service }}
enableServiceLinks: false
{{- with include "dapr.pullSecrets" $global }}
imagePullSecrets:
  {{- range splitList "," . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- if .root.Values.hostNetwork }}
hostNetwork: true
dnsPolicy: ClusterFirstWithHostNet
{{- end }}
{{- with $global.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
securityContext:
  runAsNonRoot: {{ .root.Values.runAsNonRoot }}
  seccompProfile:
    type: {{ $global.seccompProfile | default "RuntimeDefault" }}
  {{- /* OpenShift refuses a group outside the range of the namespace, and sets one itself. */}}
  {{- if and .fsGroup (not (and (eq .fsGroup 65532) (.root.Capabilities.APIVersions.Has "security.openshift.io/v1"))) }}
  fsGroup: {{ .fsGroup }}
  {{- end }}
{{- with $global.nodeSelector }}
nodeSelector:
  {{- include "dapr.texts" . | trim | nindent 2 }}
{{- end }}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - {key: kubernetes.io/os, operator: In, values: [{{ $global.daprControlPlaneOs }}]}
            {{- /* GKE has no other processors, and Autopilot may refuse a list of them. */}}
            {{- $onGKE := and .root.Capabilities (.root.Capabilities.APIVersions.Has "auto.gke.io/v1") }}
            {{- if or $global.daprControlPlaneArch (not $onGKE) }}
            - {key: kubernetes.io/arch, operator: In, values: [{{ $global.daprControlPlaneArch | default "amd64, arm64" }}]}
            {{- end }}
  {{- /* AKS Automatic demands anti-affinity of every workload with several pods. */}}
  {{- $ha := or $global.ha.enabled .ha }}
  {{- if or $ha (gt (int .root.Values.replicaCount) 1) }}
  podAntiAffinity:
    {{- /* Nodes without the label of topologyKey meet every rule for it, so the host name is always a preference. */}}
    {{- $preferred := uniq (list $global.ha.topologyKey "kubernetes.io/hostname") }}
    {{- if and $ha (hasPrefix "required" $global.ha.podAntiAffinityPolicy) }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: {{ $global.ha.topologyKey }}
        labelSelector:
          matchLabels:
            app: {{ .name }}
    {{- $preferred = rest $preferred }}
    {{- end }}
    {{- if $preferred }}
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- $name := .name }}
      {{- range $preferred }}
      - weight: 100
        podAffinityTerm:
          topologyKey: {{ . }}
          labelSelector:
            matchLabels:
              app: {{ $name }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- with $global.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .root.Values.topologySpreadConstraints }}
topologySpreadConstraints:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with get $global.initContainers .service }}
initContainers:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- /*
Container fields that all services share. A service is not ready while it waits for the API server
or for other pods, which a restart does not cure, so the liveness probe only needs a response.
*/ -}}
{{- define "dapr.container" -}}
imagePullPolicy: {{ .root.Values.global.imagePullPolicy }}
# After a crash the pod's status contains the last log lines.
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: {{ .root.Values.runAsNonRoot }}
  capabilities:
    drop: [ALL]
{{- with .root.Values.resources }}
resources:
  {{- toYaml . | nindent 2 }}
{{- end }}
livenessProbe:
  {{- if .needsMajority }}
  tcpSocket: {port: health}
  {{- else }}
  httpGet: {path: "/healthz?probe=liveness", port: health}
  {{- end }}
  {{- toYaml .root.Values.livenessProbe | nindent 2 }}
readinessProbe:
  httpGet: {path: /healthz, port: health}
  {{- toYaml .root.Values.readinessProbe | nindent 2 }}
{{- end -}}

{{- define "dapr.args" -}}
- --log-level={{ lower .root.Values.logLevel }}
- --log-as-json={{ .root.Values.global.logAsJson }}
- --enable-metrics={{ .root.Values.global.prometheus.enabled }}
- --metrics-port={{ include "dapr.metricsPortNumber" . }}
{{- end -}}

{{- define "dapr.env" -}}
- name: NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
{{- range $name, $value := .root.Values.extraEnvVars }}
- name: {{ $name }}
  value: {{ $value | quote }}
{{- end }}
{{- end -}}

{{- /* "metricsPort" replaces the port that all services share. */ -}}
{{- define "dapr.metricsPortNumber" -}}
{{ .metricsPort | default .root.Values.global.prometheus.port }}
{{- end -}}

{{- define "dapr.metricsPort" -}}
{{- if .root.Values.global.prometheus.enabled -}}
- {name: metrics, containerPort: {{ include "dapr.metricsPortNumber" . }}, protocol: TCP}
{{- end -}}
{{- end -}}

{{- define "dapr.metricsServicePort" -}}
{{- if .root.Values.global.prometheus.enabled -}}
- {name: metrics, port: {{ .root.Values.global.prometheus.port }}, targetPort: metrics, protocol: TCP, appProtocol: http}
{{- end -}}
{{- end -}}

{{- /* The trusted root certificates, and the token that sentry exchanges for a certificate. */ -}}
{{- define "dapr.identityMounts" -}}
- name: dapr-trust-bundle
  mountPath: /var/run/secrets/dapr.io/tls
  readOnly: true
- name: dapr-identity-token
  mountPath: /var/run/secrets/dapr.io/sentrytoken
  readOnly: true
{{- end -}}

{{- /*
"items" names the file, so that the kubelet waits until sentry has published it. Without
"items" the pod could start with an empty folder, and get the file a minute later.
*/ -}}
{{- define "dapr.identityVolumes" -}}
- name: dapr-trust-bundle
  configMap:
    name: dapr-trust-bundle
    items:
      - {key: {{ .root.Values.global.issuerFilenames.ca }}, path: ca.crt}
- name: dapr-identity-token
  projected:
    sources:
      - serviceAccountToken:
          path: token
          expirationSeconds: 7200
          audience: {{ include "dapr.sentryID" . | quote }}
{{- end -}}

{{- define "dapr.extraMounts" -}}
{{- with get .root.Values.global.extraVolumeMounts .service -}}
{{ toYaml . }}
{{- end -}}
{{- end -}}

{{- define "dapr.extraVolumes" -}}
{{- with get .root.Values.global.extraVolumes .service -}}
{{ toYaml . }}
{{- end -}}
{{- end -}}

{{- define "dapr.extraContainers" -}}
{{- with get .root.Values.global.extraContainers .service -}}
{{ toYaml . }}
{{- end -}}
{{- end -}}

{{- /* Keeps some pods running while nodes are drained. "ha" is the service's own switch, if it has one. */ -}}
{{- define "dapr.disruptionBudget" -}}
{{- $ha := .root.Values.global.ha -}}
{{- if or $ha.enabled .ha -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}-disruption-budget
  namespace: {{ .root.Release.Namespace }}
  labels:
    {{- include "dapr.labels" . | nindent 4 }}
spec:
  {{- if $ha.disruption.minimumAvailable }}
  minAvailable: {{ $ha.disruption.minimumAvailable }}
  {{- else }}
  maxUnavailable: {{ $ha.disruption.maximumUnavailable }}
  {{- end }}
  selector:
    matchLabels:
      app: {{ .name }}
{{- end -}}
{{- end -}}

{{- /* A label selector: "selector" from the values, and the expression "add". */ -}}
{{- define "dapr.selector" -}}
{{- $expressions := append (.selector.matchExpressions | default list) .add -}}
{{- toYaml (set (deepCopy .selector) "matchExpressions" $expressions) -}}
{{- end -}}
