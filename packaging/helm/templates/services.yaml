apiVersion: v1
kind: Service
metadata:
  name: {{ include "oxetcd.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "oxetcd.labels" . | nindent 4 }}
spec:
  selector: {{- include "oxetcd.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oxetcd.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "oxetcd.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Members must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "oxetcd.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
