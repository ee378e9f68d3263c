{{/* Mistakes that values.schema.json cannot see, or cannot explain. */}}
{{- define "oxetcd.checks" -}}
{{- $name := include "oxetcd.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
{{- fail (printf "%s cannot name a service and its pods: start the release's name or fullnameOverride with a letter, use no dot, and stay within 52 characters" $name) }}
{{- end }}

{{- with .Values }}
{{- if and (not .postgres.url) (eq .initialClusterState "new") }}
{{- if and .replicas (lt (int .replicas) (int .founders)) }}
{{- fail "replicas is below founders, so no cluster can be bootstrapped: lower founders to install, or set initialClusterState=existing to shrink a running cluster" }}
{{- end }}
{{- if and (eq (int .founders) 1) (gt (int .replicas) 1) }}
{{- fail "a sole initial member that lost its volume could bootstrap a second cluster: set founders=3 to install, or initialClusterState=existing to grow a running cluster" }}
{{- end }}
{{- end }}
{{- if and .tls.clientCertAuth (not (and .tls.serverSecret .tls.peerSecret)) }}
{{- fail "tls.clientCertAuth needs tls.serverSecret and tls.peerSecret: an open peer port would bypass it, and autopilot would change no membership" }}
{{- end }}
{{- if and (.auth).rootPasswordSecret (not .tls.peerSecret) }}
{{- fail "auth.rootPasswordSecret needs tls.peerSecret: an open peer port would bypass the users, and autopilot would change no membership" }}
{{- end }}
{{- if and (.networkPolicy).clientsFrom (not .networkPolicy.enabled) }}
{{- fail "networkPolicy.clientsFrom needs networkPolicy.enabled" }}
{{- end }}
{{- if and (.prometheusRule).enabled (not .serviceMonitor.enabled) }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, whose labels select this release's metrics" }}
{{- end }}
{{- if and .archive.url .archive.existingClaim }}
{{- fail "set only one of archive.url and archive.existingClaim" }}
{{- end }}
{{- if and .archive.credentialsSecret (not .archive.url) }}
{{- fail "archive.credentialsSecret needs archive.url" }}
{{- end }}
{{- if and .archive.recipients (not (or .archive.url .archive.existingClaim)) }}
{{- fail "archive.recipients needs archive.url or archive.existingClaim" }}
{{- end }}
{{- if and .postgres.passwordSecret (not .postgres.url) }}
{{- fail "postgres.passwordSecret needs postgres.url" }}
{{- end }}
{{- if regexMatch "://[^/@]*:[^/]*@|[?&]password=" .postgres.url }}
{{- fail "postgres.url holds a password: move it to postgres.passwordSecret" }}
{{- end }}
{{- $retention := include "oxetcd.text" .compaction.retention }}
{{- if and (ne $retention "0") (ne (eq .compaction.mode "revision") (regexMatch "^[0-9]+$" $retention)) }}
{{- fail "compaction.retention must be a duration such as 1h in the mode periodic, and a number in the mode revision" }}
{{- end }}

{{- range .extraArgs }}
{{- if regexMatch "^--(force-new-cluster|unsafe-no-fsync|wal-dir|config-file|discovery.*|backend=memory)(=|$)" . }}
{{- fail (printf "extraArgs: %s could lose data or split the cluster" (splitList "=" . | first)) }}
{{- end }}
{{- if regexMatch "^--(name|data-dir|autopilot(-founders)?|(listen|advertise)-(client|peer|metrics)-urls|initial-(advertise|cluster).*|auto-(compaction|defrag).*|archive-(url|retention|recipients)|datastore-(endpoint|password-file)|root-password-file|(peer-)?(cert-file|key-file|trusted-ca-file|client-cert-auth))(=|$)" . }}
{{- fail (printf "extraArgs: the chart sets %s from its values" (splitList "=" . | first)) }}
{{- end }}
{{- end }}
{{- range .extraEnv }}
{{- if hasPrefix "ETCD_" .name }}
{{- fail (printf "extraEnv: give %s as a flag in extraArgs" .name) }}
{{- end }}
{{- end }}
{{- end }}

{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $isOwn := and (eq (get $labels "app.kubernetes.io/name") "oxetcd") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
{{- if and $isOwn (ne .metadata.name $name) }}
{{- fail (printf "this release was installed as %s, and as %s it would found an empty cluster on new volumes: set fullnameOverride=%s" .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The volumes outlive a release, so they are asked too. `helm template` finds neither. */}}
{{- $fixed := include "oxetcd.fixed" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
{{- range list $set $claim }}
{{- $installed := dig "metadata" "annotations" "oxetcd/fixed" $fixed . }}
{{- if ne $installed $fixed }}
{{- fail (printf "%s %s was installed with %q, which cannot change to %q" .kind .metadata.name $installed $fixed) }}
{{- end }}
{{- end }}
{{- end }}
