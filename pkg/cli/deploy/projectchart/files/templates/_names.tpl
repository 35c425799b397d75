{{/*
Other namespaces may use the user's own server, so the names of tables, keys and topics differ between namespaces there.
Each template returns the settings of .component, as JSON.
*/}}

{{/* The settings of .component, in which .name is .value. */}}
{{- define "withSetting" -}}
{{- $settings := list }}
{{- range .component.spec.metadata }}
{{- if ne (lower .name) (lower $.name) }}{{ $settings = append $settings . }}{{ end }}
{{- end }}
{{- append $settings (dict "name" .name "value" .value) | toJson }}
{{- end }}

{{/* The text of the setting .name of .component. */}}
{{- define "setting" -}}
{{- range .component.spec.metadata }}
{{- if eq (lower .name) (lower $.name) }}{{ .value | default "" }}{{ end }}
{{- end }}
{{- end }}

{{- define "postgresNames" -}}
{{- $server := .root.Values.postgres }}
{{- $spec := .component.spec }}
{{- $kind := splitList "." $spec.type | first }}
{{- /* The first version of the state store has a table's name in place of a prefix. */}}
{{- $isFirstVersion := and (eq $kind "state") (ne ($spec.version | default "v1") "v2") }}
{{- $name := ternary "tableName" "tablePrefix" $isFirstVersion }}
{{- $defaults := dict "state" (ternary "state" "" $isFirstVersion) "search" "dapr_search_" "vector" "dapr_vector_" }}
{{- $value := include "setting" (dict "component" .component "name" $name) | default (get $defaults $kind) }}

{{- /* A name can begin with a schema and a quote. A namespace can be as long as a whole name, so its hash stands for it. */}}
{{- $schema := regexFind `^(.*\.)?"?` $value }}
{{- $prefix := printf "n%s_" (sha256sum .root.Release.Namespace | trunc 8) }}
{{- $isGiven := hasKey $server.tablePrefixes .component.metadata.name }}
{{- if $isGiven }}{{ $prefix = get $server.tablePrefixes .component.metadata.name }}{{ end }}

{{- if and $isGiven (not $isFirstVersion) }}
{{- include "withSetting" (dict "component" .component "name" $name "value" $prefix) }}
{{- else if and (or $isGiven $server.connectionSecret) (hasKey $defaults $kind) }}
{{- include "withSetting" (dict "component" .component "name" $name "value" (print $schema $prefix (trimPrefix $schema $value))) }}
{{- else }}
{{- $spec.metadata | default list | toJson }}
{{- end }}
{{- end }}

{{- define "redisNames" -}}
{{- $server := .root.Values.redis }}
{{- $spec := .component.spec }}
{{- $name := .component.metadata.name }}
{{- $hasKeys := has $spec.type (list "state.redis" "lock.redis") }}
{{- $hasKeyPrefix := include "setting" (dict "component" .component "name" "keyPrefix") }}
{{- $hasConsumerID := contains `"name":"consumerid"` (toJson $spec.metadata | lower) }}

{{- if and (hasKey $server.keyPrefixes $name) (eq $spec.type "pubsub.redis") }}
{{- $spec.metadata | default list | toJson }}
{{- else if hasKey $server.keyPrefixes $name }}
{{- include "withSetting" (dict "component" .component "name" "keyPrefix" "value" (get $server.keyPrefixes $name)) }}
{{- else if and $server.host $hasKeys (not $hasKeyPrefix) }}
{{- include "withSetting" (dict "component" .component "name" "keyPrefix" "value" "namespace") }}
{{- else if and $server.host (eq $spec.type "pubsub.redis") (not $hasConsumerID) }}
{{- /* With this placeholder in any setting, the topics begin with the namespace. */}}
{{- include "withSetting" (dict "component" .component "name" "consumerID" "value" "{namespace}") }}
{{- else }}
{{- $spec.metadata | default list | toJson }}
{{- end }}
{{- end }}
