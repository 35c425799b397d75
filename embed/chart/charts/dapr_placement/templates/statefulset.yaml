{{- $global := .Values.global }}
{{- if and $global.actors.enabled (eq $global.actors.serviceName "placement") }}
{{- $ctx := dict "root" . "service" "placement" "name" "dapr-placement-server" "ha" .Values.ha }}
{{- $replicas := (or $global.ha.enabled .Values.ha) | ternary $global.ha.replicaCount .Values.replicaCount | int }}
{{- /* The replicas elect a leader by majority, so their number must be odd. */}}
{{- if gt $replicas 0 }}{{ $replicas = mod $replicas 2 | eq 0 | ternary (add1 $replicas) $replicas | int }}{{ end }}
{{- $members := list }}
{{- range $i := until $replicas }}
{{- $pod := printf "dapr-placement-server-%d" $i }}
{{- $members = append $members (printf "%s=%s.dapr-placement-server.%s.svc%s:%v" $pod $pod $.Release.Namespace $global.dnsSuffix $.Values.ports.raftRPCPort) }}
{{- end }}
{{- $onDisk := not .Values.cluster.forceInMemoryLog }}
{{- if $onDisk }}
{{- $_ := set $ctx "fsGroup" (int64 .Values.fsGroup) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-placement-server
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
  {{- with .Values.statefulsetAnnotations }}
  annotations:
    {{- include "dapr.texts" . | trim | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ .Values.scaleZero | ternary 0 $replicas }}
  serviceName: dapr-placement-server
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Retain
  selector:
    matchLabels:
      app: dapr-placement-server
  template:
    metadata:
      labels:
        {{- include "dapr.podLabels" $ctx | nindent 8 }}
      annotations:
        {{- include "dapr.podAnnotations" $ctx | nindent 8 }}
    spec:
      {{- include "dapr.pod" $ctx | nindent 6 }}
      # The placement service does not use the API server.
      automountServiceAccountToken: false
      containers:
        - name: dapr-placement-server
          image: {{ include "dapr.image" (dict "root" . "image" .Values.image) }}
          command: [/placement]
          args:
            {{- include "dapr.args" $ctx | nindent 12 }}
            - --mode=kubernetes
            - --id=$(POD_NAME)
            - --initial-cluster={{ join "," $members }}
            - --port={{ .Values.ports.apiPort }}
            - --inmem-store-enabled={{ not $onDisk }}
            {{- if $onDisk }}
            - --raft-logstore-path={{ .Values.cluster.logStorePath }}
            {{- end }}
            - --tls-enabled={{ $global.mtls.enabled }}
            - --trust-domain={{ $global.mtls.controlPlaneTrustDomain }}
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address={{ include "dapr.sentryAddress" $ctx }}
            - --max-api-level={{ .Values.maxActorApiLevel }}
            - --min-api-level={{ .Values.minActorApiLevel }}
            - --replicationFactor={{ .Values.replicationFactor }}
            - --keepalive-time={{ .Values.keepAliveTime }}
            - --keepalive-timeout={{ .Values.keepAliveTimeout }}
            - --disseminate-timeout={{ .Values.disseminateTimeout }}
            - --disseminate-coalesce-window={{ .Values.disseminateCoalesceWindow }}
            - --metadata-enabled={{ .Values.metadataEnabled }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "dapr.env" $ctx | nindent 12 }}
          ports:
            - {name: api, containerPort: {{ .Values.ports.apiPort }}, protocol: TCP}
            - {name: raft, containerPort: {{ .Values.ports.raftRPCPort }}, protocol: TCP}
            - {name: health, containerPort: 8080, protocol: TCP}
            {{- with include "dapr.metricsPort" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
          {{- include "dapr.container" $ctx | nindent 10 }}
          volumeMounts:
            {{- include "dapr.identityMounts" $ctx | nindent 12 }}
            {{- if $onDisk }}
            - name: raft-log
              mountPath: {{ .Values.cluster.logStorePath }}
            {{- end }}
            {{- with include "dapr.extraMounts" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "dapr.extraContainers" $ctx }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "dapr.identityVolumes" $ctx | nindent 8 }}
        {{- with include "dapr.extraVolumes" $ctx }}
        {{- . | nindent 8 }}
        {{- end }}
  {{- if $onDisk }}
  volumeClaimTemplates:
    - metadata:
        name: raft-log
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.volumeclaims.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.volumeclaims.storageSize }}
  {{- end }}
{{- end }}
