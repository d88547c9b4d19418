{{- with $nodes := (include "warifu.members" . | fromJson).node }}
{{- $ids := list }}
{{- $first := (first $nodes).id }}
{{- $claims := dict "data" $.Values.node.dataVolume }}
{{- range $nodes }}
  {{- $ids = append $ids (int .id) }}
  {{- $first = min $first .id }}
  {{- if .hasKekVolume }}{{ $_ := set $claims "kek" $.Values.node.kekVolume }}{{ end }}
{{- end }}
{{- range until (len $ids) }}
  {{- if not (has (add $first . | int) $ids) }}
    {{- fail (printf "the ids %v in `nodes` are not consecutive; install each node as its own release" $ids) }}
  {{- end }}
{{- end }}
{{- $labels := include "warifu.labels" (list $ "node") }}
{{- $id := dict "name" "NODE_ID" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.labels['apps.kubernetes.io/pod-index']")) }}
{{- $command := list "warifu-node" "--config" "/etc/warifu/node-$(NODE_ID).toml" }}
{{- $pod := dict "root" $ "role" "node" "members" $nodes "labels" $labels "command" $command "env" (list $id) }}
{{- $backup := include "warifu.backupVolumes" $ | fromJson }}
{{- $_ := set $pod "backupVolumes" $backup.sources }}
{{- range $name, $spec := $backup.claims }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels:
    {{- $labels | nindent 4 }}
  annotations: { helm.sh/resource-policy: keep }
spec: {{ toJson $spec }}
---
{{- end }}
# Nothing in this chart founds a store, so a pod that comes back with an empty volume refuses to start.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-node
  labels:
    {{- $labels | nindent 4 }}
spec:
  replicas: {{ len $nodes }}
  ordinals: { start: {{ $first }} }
  # No node is ready without a majority, so none may wait for another to start. Upgrades still go one by one.
  podManagementPolicy: Parallel
  serviceName: {{ (first $nodes).name }}-metrics
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
  template:
    {{- $_ := set $pod "claims" (keys $claims | sortAlpha) }}
    {{- include "warifu.pod" (set $pod "maintenance" $.Values.node.maintenance) | nindent 4 }}
  volumeClaimTemplates:
    {{- range $name, $spec := merge $claims $backup.templates }}
    - { metadata: { name: {{ $name }} }, spec: {{ toJson $spec }} }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-node
  labels:
    {{- $labels | nindent 4 }}
spec:
  {{- $given := $.Values.node.maxUnavailable }}
  maxUnavailable: {{ if kindIs "invalid" $given }}{{ min 1 (sub (len $nodes) 1) }}{{ else }}{{ $given }}{{ end }}
  selector:
    matchLabels:
      {{- $labels | nindent 6 }}
{{- end }}
