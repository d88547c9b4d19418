{{- range $role, $members := include "warifu.members" . | fromJson }}
{{- range $members }}
{{- $labels := include "warifu.labels" (list $ $role) }}
{{- $selector := include "warifu.memberLabels" (dict "root" $ "role" $role "name" .name) }}
{{- if eq $role "node" }}
  {{- $selector = printf "%s\napps.kubernetes.io/pod-index: %q" $labels .target.site }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  labels:
    {{- $labels | nindent 4 }}
  annotations: {{ .service.annotations | default dict | toJson }}
spec:
  {{- if ne $role "coordinator" }}
  # Nodes become ready by reaching each other, and a gateway has no second pod that could serve instead.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- $selector | nindent 4 }}
  {{- toYaml (merge (omit .service "annotations") (dict "ports" .ports)) | nindent 2 }}
---
# The metrics have no authentication, so they stay off the Service that may be public.
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-metrics
  labels:
    {{- $labels | nindent 4 }}
    {{- toYaml .target | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- $selector | nindent 4 }}
  ports:
    - { name: metrics, port: {{ include "warifu.metricsPort" $role }}, protocol: TCP }
{{- end }}
{{- end }}
