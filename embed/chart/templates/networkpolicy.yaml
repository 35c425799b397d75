{{- if (.Values.networkPolicy).enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $global := .Values.global }}

{{- /* These are lists of peers. An empty one means anywhere. */}}
{{- $injected := dict "podSelector" (dict "matchLabels" (dict "dapr.io/sidecar-injected" "true")) }}
{{- if not $global.rbac.namespaced }}
{{- $_ := set $injected "namespaceSelector" dict }}
{{- end }}
{{- $sidecars := prepend ($policy.extraSidecars | default list) $injected }}
{{- $pods := dict }}
{{- range list "dapr-operator" "dapr-sidecar-injector" "dapr-placement-server" "dapr-scheduler-server" "dapr-scheduler-backup" }}
{{- $_ := set $pods . (list (dict "podSelector" (dict "matchLabels" (dict "app" .)))) }}
{{- end }}
{{- $placement := get $pods "dapr-placement-server" }}
{{- $scheduler := get $pods "dapr-scheduler-server" }}
{{- $backup := get $pods "dapr-scheduler-backup" }}
{{- $identities := concat $sidecars (get $pods "dapr-operator") (get $pods "dapr-sidecar-injector") $placement $scheduler $backup }}
{{- /* A pod on the host's network has its node's address, which no selector matches. */}}
{{- if or .Values.dapr_sidecar_injector.hostNetwork .Values.dapr_operator.hostNetwork }}
{{- $identities = list }}
{{- end }}

{{- /* Each service has its peers by the name of the port. The kubelet's probes need no rule. */}}
{{- $operator := dict "api" $sidecars "webhook" $policy.apiServer }}
{{- $sentry := dict "grpc" $identities }}
{{- if .Values.dapr_sentry.oidc.enabled }}
{{- $_ := set $sentry "oidc" list }}
{{- end }}
{{- $services := list (list "operator" "dapr-operator" $operator) (list "sentry" "dapr-sentry" $sentry) }}
{{- if .Values.dapr_sidecar_injector.enabled }}
{{- $services = append $services (list "injector" "dapr-sidecar-injector" (dict "https" $policy.apiServer)) }}
{{- end }}
{{- if $global.actors.enabled }}
{{- $services = append $services (list "placement" "dapr-placement-server" (dict "api" $sidecars "raft" $placement)) }}
{{- end }}
{{- if include "dapr.scheduler.enabled" $global }}
{{- $ports := dict "api" (concat $sidecars $scheduler $backup) }}
{{- /* The rule stays with PostgreSQL: pods with etcd may still run, and the others have no port of this name. */}}
{{- if .Values.dapr_scheduler.etcdEmbed }}
{{- $_ := set $ports "etcd-peer" $scheduler }}
{{- end }}
{{- if (.Values.dapr_scheduler.scaler).enabled }}
{{- $namespace := .Values.dapr_scheduler.scaler.namespace | default "keda" }}
{{- $keda := list (dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" $namespace))) }}
{{- /* The add-ons of AKS and OpenShift have namespaces of their own, and the first is shared with other pods. */}}
{{- if eq $namespace "keda" }}
{{- $addOns := dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" (list "kube-system" "openshift-keda") }}
{{- $keda = append $keda (dict "namespaceSelector" (dict "matchExpressions" (list $addOns)) "podSelector" (dict "matchLabels" (dict "app" "keda-operator"))) }}
{{- end }}
{{- $_ := set $ports "scaler" $keda }}
{{- end }}
{{- $services = append $services (list "scheduler" "dapr-scheduler-server" $ports) }}
{{- end }}
{{- if include "dapr.backup.enabled" . }}
{{- $services = append $services (list "scheduler-backup" "dapr-scheduler-backup" dict) }}
{{- end }}

{{- range $services }}
{{- $name := index . 1 }}
{{- $ports := index . 2 }}
{{- if $global.prometheus.enabled }}
{{- $_ := set $ports "metrics" $policy.monitoring }}
{{- end }}
{{- $rules := list }}
{{- range $port, $peers := $ports }}
{{- $rule := dict "ports" (list (dict "port" $port "protocol" "TCP")) }}
{{- if $peers }}
{{- $_ := set $rule "from" $peers }}
{{- end }}
{{- $rules = append $rules $rule }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "dapr.labels" (dict "root" $ "service" (first .) "name" $name) | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Ingress]
  {{- with concat $rules ($policy.extraIngress | default list) }}
  ingress:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
