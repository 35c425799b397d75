{{- if (.Values.alerts).enabled }}
{{- if not .Values.global.prometheus.enabled }}
{{- fail "alerts.enabled needs global.prometheus.enabled=true: the control plane has no metrics without it" }}
{{- end }}
{{- $file := .Files.Get "alerts.yaml" | replace "namespace=~\".+\"" (printf "namespace=%q" .Release.Namespace) | fromYaml }}
{{- /* The alerts about a service that is not installed would fire for ever. */}}
{{- $installed := dict
  "dapr-operator" (include "dapr.hasPods" (dict "root" . "values" .Values.dapr_operator))
  "dapr-injector" (and .Values.dapr_sidecar_injector.enabled (include "dapr.hasPods" (dict "root" . "values" .Values.dapr_sidecar_injector)))
  "dapr-sentry" (include "dapr.hasPods" (dict "root" . "values" .Values.dapr_sentry))
  "dapr-placement" (include "dapr.placement.runs" .)
  "dapr-scheduler" (include "dapr.scheduler.enabled" .Values.global)
  "dapr-scheduler-backup" (include "dapr.backup.enabled" .) }}
{{- $disabled := .Values.alerts.disabled | default list }}
{{- $names := list }}
{{- $groups := list }}
{{- $namespaces := (.Values.podMonitor).namespaces }}
{{- $ofSidecars := list }}
{{- range $file.groups }}
{{- $rules := list }}
{{- range .rules }}
{{- $names = append $names .alert }}
{{- if not (has .alert $disabled) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- if and $namespaces (eq .name "dapr-sidecars") }}
{{- $ofSidecars = $rules }}
{{- else if and $rules (dig .name "true" $installed) }}
{{- $groups = append $groups (dict "name" .name "rules" $rules) }}
{{- end }}
{{- end }}
{{- range $disabled }}
{{- if not (has . $names) }}
{{- fail (printf "alerts.disabled: there is no alert %q; the alerts are %s" . (join ", " $names)) }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: dapr
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.monitoringLabels" (dict "root" . "name" "dapr" "labels" .Values.alerts.labels) | nindent 4 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- /* OpenShift limits a rule to the metrics of its namespace. The selector does so elsewhere, or each copy would fire. */}}
{{- if $ofSidecars }}
{{- range $namespace := $namespaces }}
{{- $rules := deepCopy $ofSidecars }}
{{- range $rules }}
{{- $_ := set . "expr" (regexReplaceAll "\\bdapr_\\w+" .expr (printf "${0}{namespace=%q}" $namespace) | replace "}{" ",") }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: dapr-sidecars
  namespace: {{ toYaml $namespace }}
  labels:
    {{- include "dapr.monitoringLabels" (dict "root" $ "name" "dapr-sidecars" "labels" $.Values.alerts.labels) | nindent 4 }}
spec:
  groups:
    {{- list (dict "name" "dapr-sidecars" "rules" $rules) | toYaml | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
