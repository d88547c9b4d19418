{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ toJson .Values.serviceMonitor.labels }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ quote .Release.Name }}
  # The rules expect these jobs and labels.
  jobLabel: app.kubernetes.io/name
  targetLabels: [site, coordinator, gateway]
  endpoints:
    - { port: metrics, interval: 15s }
{{- end }}
{{- if or .Values.prometheusRule.enabled .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ toJson .Values.prometheusRule.labels }}
spec:
  groups:
    {{- if .Values.serviceMonitor.enabled }}
    # A member without a pod is no target. This series lets the alerts report it as down.
    - name: warifu-members
      rules:
        {{- range $role, $members := include "warifu.members" . | fromJson }}
        {{- range $members }}
        - record: warifu:member_expected
          expr: vector(1)
          labels: {{ merge (dict "job" (print "warifu-" $role)) .target | toJson }}
        {{- end }}
        {{- end }}
    {{- end }}
    {{- if .Values.prometheusRule.enabled }}
    {{- range $path, $_ := .Files.Glob "rules/*.yml" }}
    {{- $groups := ($.Files.Get $path | fromYaml).groups }}
    {{- required (printf "%s has no rules; it must be a symbolic link into deploy/observability" $path) $groups | toYaml | nindent 4 }}
    {{- end }}
    {{- end }}
{{- end }}
