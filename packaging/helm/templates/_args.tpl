{{/* A member's flags, one a line. They must not depend on `replicas`, or scaling would restart the pods. */}}
{{- define "oxetcd.args" -}}
{{- $name := include "oxetcd.name" . }}
{{- $domain := include "oxetcd.domain" . }}
{{- $peer := include "oxetcd.peerScheme" . }}
{{- $client := include "oxetcd.clientScheme" . -}}
--autopilot
--name=$(POD_NAME)
--listen-client-urls={{ $client }}://0.0.0.0:2379
--advertise-client-urls={{ $client }}://$(POD_NAME).{{ $domain }}:2379
--listen-peer-urls={{ $peer }}://0.0.0.0:2380
--initial-advertise-peer-urls={{ $peer }}://$(POD_NAME).{{ $domain }}:2380
--listen-metrics-urls=http://0.0.0.0:2381
--initial-cluster-state={{ .Values.initialClusterState }}
--auto-compaction-mode={{ .Values.compaction.mode }}
--auto-compaction-retention={{ include "oxetcd.text" .Values.compaction.retention }}

{{- if .Values.postgres.url }}
--datastore-endpoint={{ .Values.postgres.url }}
{{- if .Values.postgres.passwordSecret }}
--datastore-password-file=/etc/etcd/postgres/password
{{- end }}
{{- else }}
{{- /* A sole initial member also lists the next two pods: once wiped, it finds the grown cluster through them. */}}
{{- $members := list }}
{{- range until (int (max 3 .Values.founders)) }}
{{- $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name . $peer $name . $domain) }}
{{- end }}
--data-dir=/var/lib/etcd/data
--initial-cluster={{ join "," $members }}
--initial-cluster-token={{ $name }}.{{ .Release.Namespace }}
{{- if eq (int .Values.founders) 1 }}
--autopilot-founders={{ $name }}-0
{{- end }}
{{- /* An upgrade with --reuse-values from an earlier chart lacks these values. */}}
{{- if (.Values.defragmentation).freePercent }}
--auto-defrag-free-percent={{ int .Values.defragmentation.freePercent }}
--auto-defrag-free-megabytes={{ int .Values.defragmentation.freeMegabytes }}
{{- end }}
{{- end }}

{{- if .Values.tls.peerSecret }}
--peer-cert-file=/etc/etcd/peer/tls.crt
--peer-key-file=/etc/etcd/peer/tls.key
--peer-trusted-ca-file=/etc/etcd/peer/ca.crt
--peer-client-cert-auth
{{- /*
A peer is recognised by the name in its certificate, not by its address. A wildcard can be matched to an address only
by reverse DNS, which lags behind a new pod and may give its name in another service.
*/}}
--peer-cert-allowed-hostname={{ $name }}-0.{{ $domain }}
--peer-skip-client-san-verification
{{- end }}
{{- if .Values.tls.serverSecret }}
--cert-file=/etc/etcd/server/tls.crt
--key-file=/etc/etcd/server/tls.key
{{- end }}
{{- if .Values.tls.clientCertAuth }}
--trusted-ca-file=/etc/etcd/server/ca.crt
--client-cert-auth
{{- end }}
{{- if (.Values.auth).rootPasswordSecret }}
--root-password-file=/etc/etcd/root/{{ .Values.auth.rootPasswordKey | default "password" }}
{{- end }}

{{- with .Values.archive }}
{{- if or .url .existingClaim }}
--archive-url={{ .url | default (printf "file:///archive/%s/%s" $.Release.Namespace $name) }}
--archive-retention={{ .retention | default "0s" }}
{{- with .recipients }}
--archive-recipients={{ join "," . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
