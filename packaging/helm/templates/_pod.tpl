{{/* A member's pod. Any change of it restarts all members. */}}
{{- define "oxetcd.pod" -}}
{{- $secrets := dict "peer" .Values.tls.peerSecret "server" .Values.tls.serverSecret "postgres" .Values.postgres.passwordSecret "root" (.Values.auth).rootPasswordSecret -}}
metadata:
  labels: {{- merge (include "oxetcd.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 4 }}
  {{- with .Values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  # A service named etcd would set variables that look like flags.
  enableServiceLinks: false
  terminationGracePeriodSeconds: 90
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
  {{- with get $.Values $key }}
  {{ $key }}: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  affinity:
    {{- with .Values.nodeAffinity }}
    nodeAffinity: {{- toYaml . | nindent 6 }}
    {{- end }}
    podAntiAffinity:
      {{- $required := eq .Values.antiAffinity "required" }}
      {{- if $required }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "oxetcd.selector" . | nindent 14 }}
      {{- end }}
      preferredDuringSchedulingIgnoredDuringExecution:
        {{- range compact (list "topology.kubernetes.io/zone" (ternary "" "kubernetes.io/hostname" $required)) }}
        - weight: 100
          podAffinityTerm:
            topologyKey: {{ . }}
            labelSelector:
              matchLabels: {{- include "oxetcd.selector" $ | nindent 16 }}
        {{- end }}
  containers:
    - name: etcd
      image: {{ include "oxetcd.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [etcd]
      args: {{- concat (include "oxetcd.args" . | splitList "\n") .Values.extraArgs | toYaml | nindent 8 }}
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        {{- /* A release that sets such variables itself has its own endpoint and certificates, which must match each other. */}}
        {{- $hasOwnSettings := false }}
        {{- range .Values.extraEnv }}
        {{- $hasOwnSettings = or $hasOwnSettings (regexMatch "^ETCDCTL_(ENDPOINTS|CACERT|CERT|KEY)$" .name) }}
        {{- end }}
        {{- if and .Values.tls.serverSecret .Values.tls.configureEtcdctl (not $hasOwnSettings) }}
        - {name: ETCDCTL_ENDPOINTS, value: "https://localhost:2379"}
        {{- include "oxetcd.etcdctlTls" . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.archive.credentialsSecret }}
      envFrom:
        - secretRef: {name: {{ quote . }}}
      {{- end }}
      ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
      {{- range $probe, $path := dict "startupProbe" "/livez" "livenessProbe" "/livez" "readinessProbe" "/readyz" }}
      {{ $probe }}:
        httpGet: {port: metrics, path: {{ $path }}}
        {{- $settings := deepCopy (get $.Values $probe) }}
        {{- /* This delay is the pause of a rolling update. Under the policy Parallel, Kubernetes 1.33 ignores minReadySeconds. */}}
        {{- /* With --reuse-values, an older release lacks the value. */}}
        {{- if and (eq $probe "readinessProbe") (not (hasKey $settings "initialDelaySeconds")) }}
        {{- $_ := set $settings "initialDelaySeconds" 30 }}
        {{- end }}
        {{- toYaml $settings | nindent 8 }}
      {{- end }}
      resources: {{- toYaml .Values.resources | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /var/lib/etcd}
        - {name: tmp, mountPath: /tmp}
        {{- range $volume, $secret := $secrets }}
        {{- if $secret }}
        - {name: {{ $volume }}, mountPath: /etc/etcd/{{ $volume }}, readOnly: true}
        {{- end }}
        {{- end }}
        {{- if .Values.archive.existingClaim }}
        - {name: archive, mountPath: /archive}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- if .Values.postgres.url }}
    - {name: data, emptyDir: {}}
    {{- end }}
    {{- range $volume, $secret := $secrets }}
    {{- if $secret }}
    - name: {{ $volume }}
      secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
    {{- end }}
    {{- end }}
    {{- with .Values.archive.existingClaim }}
    - name: archive
      persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
