{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "oxetcd.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "oxetcd.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "oxetcd.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: metrics
{{- end }}
