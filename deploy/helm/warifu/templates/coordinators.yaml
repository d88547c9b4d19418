{{- with (include "warifu.members" . | fromJson).coordinator }}
{{- range . }}
{{- $labels := include "warifu.memberLabels" (dict "root" $ "role" "coordinator" "name" .name) }}
{{- $command := list "warifu-coordinator" "--config" (print "/etc/warifu/" .file) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .name }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  replicas: 1
  # A coordinator keeps no state, so its old pod can serve until the new one listens and has had time to reach the nodes.
  minReadySeconds: 10
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
  template:
    {{- include "warifu.pod" (dict "root" $ "role" "coordinator" "members" (list .) "labels" $labels "command" $command) | nindent 4 }}
---
{{- end }}
{{- $labels := include "warifu.labels" (list $ "coordinator") }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-coordinator
  labels:
    {{- $labels | nindent 4 }}
spec:
  maxUnavailable: {{ $.Values.coordinator.maxUnavailable }}
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
{{- end }}
