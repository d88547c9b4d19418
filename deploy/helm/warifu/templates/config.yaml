{{- $files := dict "genesis.toml" .Values.genesis }}
{{- with .Values.roster }}{{ $_ := set $files "roster.json" . }}{{ end }}
{{- with .Values.rosterConsents }}{{ $_ := set $files "roster.consents.json" . }}{{ end }}
{{- range include "warifu.members" . | fromJson }}
{{- range . }}
  {{- $_ := set $files .file .config }}
  {{- if .recoveryConfig }}{{ $_ := set $files (print "recover-" .file) .recoveryConfig }}{{ end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-config
  labels:
    app.kubernetes.io/instance: {{ quote .Release.Name }}
data:
  {{- toYaml $files | nindent 2 }}
