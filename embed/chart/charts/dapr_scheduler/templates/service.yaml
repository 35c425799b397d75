{{- if include "dapr.scheduler.enabled" .Values.global }}
{{- $ctx := dict "root" . "service" "scheduler" "name" "dapr-scheduler-server" }}
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-server
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- include "dapr.texts" . | trim | nindent 4 }}
  {{- end }}
spec:
  # Headless: it gives each pod a name, for the other members and for sidecars.
  clusterIP: None
  # The pods elect a leader before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: dapr-scheduler-server
  ports:
    - {name: api, port: 50006, targetPort: api, protocol: {{ .Values.ports.protocol }}, appProtocol: tls}
    {{- if and .Values.etcdEmbed (include "dapr.scheduler.etcd" .) }}
    - {name: etcd-peer, port: {{ .Values.ports.etcdGRPCPeerPort }}, targetPort: etcd-peer, protocol: {{ .Values.ports.protocol }}, appProtocol: tcp}
    {{- end }}
    {{- with include "dapr.metricsServicePort" $ctx }}
    {{- . | nindent 4 }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-server-a
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
spec:
  # A sidecar asks any ready pod who leads. AKS Automatic refuses two Services with the same selector.
  selector:
    app: dapr-scheduler-server
    dapr.io/control-plane: scheduler
  ports:
    - {name: api, port: 443, targetPort: api, protocol: {{ .Values.ports.protocol }}, appProtocol: tls}
{{- if (.Values.scaler).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: dapr-scheduler-scaler
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "dapr.labels" $ctx | nindent 4 }}
spec:
  # Any ready pod asks the leader. The second label makes the selector unique.
  selector:
    app: dapr-scheduler-server
    app.kubernetes.io/component: scheduler
  ports:
    - {name: scaler, port: 50008, targetPort: scaler, protocol: {{ .Values.ports.protocol }}, appProtocol: grpc}
{{- end }}
{{- end }}
