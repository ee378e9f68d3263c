{{- include "oxetcd.checks" . }}
{{- include "oxetcd.checkQuorum" . }}
{{- $name := include "oxetcd.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "oxetcd.labels" . | nindent 4 }}
  annotations:
    oxetcd/fixed: {{ include "oxetcd.fixed" . | quote }}
    oxetcd/pods: {{ include "oxetcd.podChecksum" . | quote }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No initial member is ready before all of them run.
  podManagementPolicy: Parallel
  {{- if eq (include "oxetcd.updateStrategy" .) "OnDelete" }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  {{- /* OnDelete forbids a partition, and server-side apply removes only what it has set. One that an operator has set is kept. */}}
  {{- $partition := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "updateStrategy" "rollingUpdate" "partition" 0 }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: {{ int $partition }}}}
  {{- end }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "oxetcd.selector" . | nindent 6 }}
  template: {{- include "oxetcd.pod" . | nindent 4 }}
  {{- if not .Values.postgres.url }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        annotations:
          # Immutable here, so the API server refuses a change that is applied without Helm.
          oxetcd/fixed: {{ include "oxetcd.fixed" . | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
  {{- end }}
