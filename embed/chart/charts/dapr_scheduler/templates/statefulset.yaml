{{- $global := .Values.global }}
{{- if include "dapr.scheduler.enabled" $global }}
{{- $replicas := include "dapr.scheduler.replicas" . | int }}
{{- /* The shared templates read runAsNonRoot where the other services have it. */}}
{{- $root := dict "Release" .Release "Capabilities" .Capabilities "Values" (set (deepCopy .Values) "runAsNonRoot" .Values.securityContext.runAsNonRoot) }}
{{- $ctx := dict "root" $root "service" "scheduler" "name" "dapr-scheduler-server" "ha" (gt $replicas 1) "needsMajority" true }}
{{- $domain := printf "dapr-scheduler-server.%s.svc%s" .Release.Namespace $global.dnsSuffix }}
{{- $members := list }}
{{- range $i := until $replicas }}
{{- $pod := printf "dapr-scheduler-server-%d" $i }}
{{- $members = append $members (printf "%s=%s://%s.%s:%v" $pod ($global.mtls.enabled | ternary "https" "http") $pod $domain $.Values.ports.etcdGRPCPeerPort) }}
{{- end }}
{{- $etcd := include "dapr.scheduler.etcd" . }}
{{- $onDisk := eq $etcd "volume" }}
{{- $embedded := or $onDisk (eq $etcd "memory") }}
{{- $database := .Values.postgresql | default dict }}
{{- $password := and (eq $etcd "own") .Values.etcdClientPassword }}
{{- if $onDisk }}
{{- $_ := set $ctx "fsGroup" (int64 .Values.securityContext.fsGroup) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dapr-scheduler-server
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
  {{- with .Values.statefulsetAnnotations }}
  annotations:
    {{- include "dapr.texts" . | trim | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ $replicas }}
  serviceName: dapr-scheduler-server
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: dapr-scheduler-server
  template:
    metadata:
      labels:
        {{- include "dapr.podLabels" $ctx | nindent 8 }}
      annotations:
        {{- include "dapr.podAnnotations" $ctx | nindent 8 }}
        {{- if $onDisk }}
        dapr.io/leaves-etcd: "true"
        {{- end }}
        {{- with $password }}
        dapr.io/etcd-checksum: {{ toString . | sha256sum | trunc 4 | quote }}
        {{- end }}
    spec:
      {{- include "dapr.pod" $ctx | nindent 6 }}
      {{- if $onDisk }}
      # A pod that is scaled down waits until the first pod has removed it from etcd. Others end at once.
      terminationGracePeriodSeconds: 600
      {{- end }}
      containers:
        - name: dapr-scheduler-server
          image: {{ include "dapr.image" (dict "root" . "image" .Values.image) }}
          command: [/scheduler]
          args:
            {{- include "dapr.args" $ctx | nindent 12 }}
            - --mode=kubernetes
            - --id=$(POD_NAME)
            - --port=50006
            {{- if (.Values.scaler).enabled }}
            - --scaler-port=50008
            {{- end }}
            {{- with .Values.overrideBroadcastHostPort }}
            - --override-broadcast-host-port={{ . }}
            {{- end }}
            - --tls-enabled={{ $global.mtls.enabled }}
            - --trust-domain={{ $global.mtls.controlPlaneTrustDomain }}
            - --trust-anchors-file=/var/run/secrets/dapr.io/tls/ca.crt
            - --sentry-address={{ include "dapr.sentryAddress" $ctx }}
            - --identity-directory-write=/var/run/dapr-identity
            - --watch-namespaces={{ not $global.rbac.namespaced }}
            {{- if $database.secretName }}
            - --postgresql-connection-string-file=/var/run/secrets/dapr.io/postgresql/{{ $database.secretKey | default "connectionString" }}
            {{- end }}
            {{- with .Values.moveJobsTo }}
            - --move-jobs-to={{ . }}
            {{- end }}
            {{- if $etcd }}
            - --etcd-embed={{ .Values.etcdEmbed }}
            {{- end }}
            - --etcd-initial-cluster={{ join "," $members }}
            {{- if $embedded }}
            - --etcd-data-dir={{ .Values.cluster.etcdDataDirPath }}/etcd
            - --etcd-client-port={{ .Values.ports.etcdGRPCClientPort }}
            - --etcd-space-quota={{ include "dapr.scheduler.text" .Values.etcdSpaceQuota }}
            - --etcd-compaction-mode={{ .Values.etcdCompactionMode }}
            - --etcd-compaction-retention={{ include "dapr.scheduler.text" .Values.etcdCompactionRetention }}
            - --etcd-snapshot-count={{ int64 .Values.etcdSnapshotCount }}
            - --etcd-max-snapshots={{ int64 .Values.etcdMaxSnapshots }}
            - --etcd-max-wals={{ int64 .Values.etcdMaxWals }}
            - --etcd-backend-batch-limit={{ int64 .Values.etcdBackendBatchLimit }}
            - --etcd-backend-batch-interval={{ .Values.etcdBackendBatchInterval }}
            - --etcd-max-txn-ops={{ int64 .Values.etcdMaxTxnOps }}
            - --etcd-experimental-bootstrap-defrag-threshold-megabytes={{ int64 .Values.etcdDefragThresholdMB }}
            - --etcd-initial-election-tick-advance={{ .Values.etcdInitialElectionTickAdvance }}
            - --etcd-metrics={{ .Values.etcdMetrics }}
            {{- else if $etcd }}
            - --etcd-client-endpoints={{ join "," .Values.etcdClientEndpoints }}
            {{- with .Values.etcdClientUsername }}
            - {{ print "--etcd-client-username=" . | quote }}
            {{- end }}
            {{- if $password }}
            - --etcd-client-password=$(SCHEDULER_ETCD_PASSWORD)
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: DAPR_SCHEDULER_IMPORTING
              valueFrom:
                configMapKeyRef: {name: dapr-scheduler-data, key: importing, optional: true}
            - name: DAPR_SCHEDULER_RECORDED_STORE
              valueFrom:
                configMapKeyRef: {name: dapr-scheduler-data, key: store, optional: true}
            - name: DAPR_SCHEDULER_RECORDED_CREATED
              valueFrom:
                configMapKeyRef: {name: dapr-scheduler-data, key: created, optional: true}
            {{- if $password }}
            - name: SCHEDULER_ETCD_PASSWORD
              valueFrom:
                secretKeyRef: {name: dapr-scheduler-etcd, key: password}
            {{- end }}
            {{- include "dapr.env" $ctx | nindent 12 }}
          ports:
            - {name: api, containerPort: 50006, protocol: TCP}
            {{- if (.Values.scaler).enabled }}
            - {name: scaler, containerPort: 50008, protocol: TCP}
            {{- end }}
            {{- if $embedded }}
            - {name: etcd-peer, containerPort: {{ .Values.ports.etcdGRPCPeerPort }}, protocol: TCP}
            {{- end }}
            - {name: health, containerPort: 8080, protocol: TCP}
            {{- with include "dapr.metricsPort" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
          {{- include "dapr.container" $ctx | nindent 10 }}
          volumeMounts:
            {{- include "dapr.identityMounts" $ctx | nindent 12 }}
            - name: dapr-identity
              mountPath: /var/run/dapr-identity
            {{- if $embedded }}
            - name: jobs
              mountPath: {{ .Values.cluster.etcdDataDirPath }}
            {{- end }}
            {{- if $database.secretName }}
            - name: dapr-postgresql
              mountPath: /var/run/secrets/dapr.io/postgresql
              readOnly: true
            {{- end }}
            {{- with include "dapr.extraMounts" $ctx }}
            {{- . | nindent 12 }}
            {{- end }}
        {{- with include "dapr.extraContainers" $ctx }}
        {{- . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "dapr.identityVolumes" $ctx | nindent 8 }}
        - name: dapr-identity
          emptyDir: {medium: Memory}
        {{- if eq $etcd "memory" }}
        - name: jobs
          emptyDir: {medium: Memory}
        {{- end }}
        {{- with $database.secretName }}
        - name: dapr-postgresql
          secret:
            secretName: {{ . | quote }}
        {{- end }}
        {{- with include "dapr.extraVolumes" $ctx }}
        {{- . | nindent 8 }}
        {{- end }}
  {{- if $onDisk }}
  {{- $size := .Values.cluster.storageSize }}
  {{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace "dapr-scheduler-server") }}
  {{- $size = .spec.resources.requests.storage }}
  {{- end }}
  # The claims outlive this StatefulSet. Their name is not Dapr's, whose volumes have another format.
  volumeClaimTemplates:
    - metadata:
        name: jobs
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.cluster.storageClassName }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $size }}
  {{- end }}
{{- end }}
