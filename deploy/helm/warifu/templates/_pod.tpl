{{/* The labels of a role's objects. The arguments are the root context and the role. */}}
{{- define "warifu.labels" -}}
app.kubernetes.io/name: warifu-{{ last . }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- end -}}

{{/* The labels of one member's pods, for a coordinator or gateway. The arguments are `root`, `role` and `name`. */}}
{{- define "warifu.memberLabels" -}}
{{ include "warifu.labels" (list .root .role) }}
app.kubernetes.io/component: {{ .name | quote }}
{{- end -}}

{{- define "warifu.metricsPort" -}}
{{ get (dict "node" 7500 "coordinator" 9400 "gateway" 9401) . }}
{{- end -}}

{{/* The mounts that all containers of a pod have. The arguments are those of `warifu.pod`. */}}
{{- define "warifu.mounts" -}}
- { name: config, mountPath: /etc/warifu, readOnly: true }
- { name: tmp, mountPath: /tmp }
{{- range .members }}
- { name: keys-{{ .name }}, mountPath: {{ .keys }}, readOnly: true }
{{- end }}
{{- range .claims }}
- { name: {{ . }}, mountPath: /{{ . }} }
{{- end }}
{{- range (get .root.Values .role).container.volumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end -}}

{{/*
A pod template. The arguments are `root`, `role`, `members`, `labels`, `command`, `claims` (the names of its volume
claims, each mounted at /NAME), and optionally `env`, `maintenance` and `backupVolumes`.
*/}}
{{- define "warifu.pod" -}}
{{- $values := .root.Values -}}
{{- $settings := get $values .role -}}
{{- $files := list $values.genesis $values.roster -}}
{{- with $values.rosterConsents }}{{ $files = append $files . }}{{ end -}}
{{- range .members }}{{ $files = append $files .config }}{{ end -}}
{{- $backupVolumes := .backupVolumes | default dict -}}
metadata:
  labels:
    {{- .labels | nindent 4 }}
  annotations:
    checksum/config: {{ toJson $files | sha256sum | quote }}
    {{- if $backupVolumes }}
    kubectl.kubernetes.io/default-container: {{ .role }}
    {{- end }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  # `sleep` ignores SIGTERM. The daemons stop within 20 s.
  terminationGracePeriodSeconds: {{ if .maintenance }}1{{ else }}30{{ end }}
  imagePullSecrets: {{ toJson $values.imagePullSecrets }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    # Otherwise each mount opens every file on a volume to the group.
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
  {{- with omit $settings.pod "volumes" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  containers:
    - name: {{ .role }}
      image: {{ required "`image` is missing; add --set image=REGISTRY/warifu:TAG" $values.image | quote }}
      imagePullPolicy: {{ $values.imagePullPolicy }}
      command: {{ .maintenance | default false | ternary (list "sleep" "infinity") .command | toJson }}
      env: {{ concat (.env | default list) ($settings.container.env | default list) | default list | toJson }}
      resources: {{ $settings.container.resources | default dict | toJson }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      ports:
        {{- range (first .members).ports }}
        - { name: {{ .name }}, containerPort: {{ .targetPort }}, protocol: {{ .protocol }} }
        {{- end }}
        - { name: metrics, containerPort: {{ include "warifu.metricsPort" .role }}, protocol: TCP }
      {{- if not .maintenance }}
      # /healthz depends on no other member, so no pod is restarted for another's absence. A node reads its stores
      # before it responds, and gets 30 minutes for that.
      startupProbe:
        httpGet: { path: /healthz, port: metrics }
        periodSeconds: 2
        failureThreshold: 900
      livenessProbe:
        httpGet: { path: /healthz, port: metrics }
        timeoutSeconds: 5
        failureThreshold: 6
      {{- $isCoordinator := eq .role "coordinator" }}
      {{- if $isCoordinator }}
      # A coordinator gets traffic once it listens. One that cannot sign must still take the desk's CRLs and stops.
      {{- end }}
      readinessProbe:
        httpGet: { path: {{ $isCoordinator | ternary "/healthz" "/readyz" }}, port: metrics }
        periodSeconds: 5
        timeoutSeconds: 4
        failureThreshold: 2
      {{- end }}
      volumeMounts:
        {{- include "warifu.mounts" . | nindent 8 }}
        {{- range $name, $_ := $backupVolumes }}
        {{- if or $.maintenance (eq $name "journal") }}
        - { name: {{ $name }}, mountPath: /{{ $name }} }
        {{- end }}
        {{- end }}
    {{- if and $backupVolumes (not .maintenance) }}
    - name: backup
      image: {{ quote $values.image }}
      imagePullPolicy: {{ $values.imagePullPolicy }}
      command: {{ list "sh" "-c" (.root.Files.Get "backup.sh") | toJson }}
      env: {{ concat .env ($settings.container.env | default list) | toJson }}
      resources: {{ $settings.backup.resources | default dict | toJson }}
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        {{- include "warifu.mounts" . | nindent 8 }}
        {{- range $name, $_ := $backupVolumes }}
        - { name: {{ $name }}, mountPath: /{{ $name }}, readOnly: {{ eq $name "journal" }} }
        {{- end }}
    {{- end }}
  volumes:
    - { name: config, configMap: { name: {{ .root.Release.Name }}-config } }
    - { name: tmp, emptyDir: { medium: Memory } }
    {{- range .members }}
    {{- /* A recovery begins without the lost keys. */}}
    - { name: keys-{{ .name }}, secret: { secretName: {{ quote .secret }}, defaultMode: {{ 0440 }}{{ if and $.maintenance $backupVolumes }}, optional: true{{ end }} } }
    {{- end }}
    {{- range $name, $source := $backupVolumes }}
    {{- if $source }}
    - {{ merge (dict "name" $name) $source | toJson }}
    {{- end }}
    {{- end }}
    {{- range $settings.pod.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end -}}
