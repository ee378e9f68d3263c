{{/* The name of the StatefulSet and of the clients' service. */}}
{{- define "oxetcd.name" -}}
{{ .Release.Name }}{{ if not (contains "etcd" .Release.Name) }}-etcd{{ end }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "oxetcd.domain" -}}
{{ include "oxetcd.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "oxetcd.peerScheme" -}}
http{{ if .Values.tls.peerSecret }}s{{ end }}
{{- end }}

{{- define "oxetcd.clientScheme" -}}
http{{ if .Values.tls.serverSecret }}s{{ end }}
{{- end }}

{{- define "oxetcd.selector" -}}
app.kubernetes.io/name: oxetcd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "oxetcd.labels" -}}
{{ include "oxetcd.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The settings that the stored data depends on. Releases record this text, so its format must not change. */}}
{{- define "oxetcd.fixed" -}}
{{- if .Values.postgres.url -}}
storage=postgres
{{- else -}}
storage=volumes founders={{ int .Values.founders }} clusterDomain={{ .Values.clusterDomain }}
{{- end }} peers={{ include "oxetcd.peerScheme" . }}
{{- end }}
