{{/*
The volumes of the journal and the backups as JSON. `sources` has each one's source by its name. Those that the chart
claims are in `claims` for a single node, because an existing StatefulSet takes no new template. For several nodes they
are in `templates`, and have an empty source.
*/}}
{{- define "warifu.backupVolumes" -}}
{{- $backup := .Values.node.backup | default dict -}}
{{- $all := dict "sources" dict "claims" dict "templates" dict -}}
{{- if $backup.enabled -}}
  {{- range $name, $part := dict "journal" "journal" "backup" "data" "backup-keys" "keys" -}}
    {{- $source := get $backup (print $part "Volume") | default dict -}}
    {{- $claim := get $backup (print $part "Claim") | default dict | deepCopy -}}
    {{- if and $claim $backup.storageClassName }}{{ $_ := merge $claim (pick $backup "storageClassName") }}{{ end -}}
    {{- if and (not $source) $claim (gt (len $.Values.nodes) 1) -}}
      {{- $_ := set $all.templates $name $claim -}}
    {{- else if and (not $source) $claim.storageClassName -}}
      {{- $claimName := printf "%s-%s" $.Release.Name $name -}}
      {{- $_ := set $all.claims $claimName $claim -}}
      {{- $source = dict "persistentVolumeClaim" (dict "claimName" $claimName) -}}
    {{- else if or (not $source) (hasKey $source "emptyDir") (hasKey $source "ephemeral") -}}
      {{- fail (printf "`node.backup.%sVolume` needs a volume that outlives the pod; set its persistentVolumeClaim.claimName, or leave it empty and set `node.backup.storageClassName` (in an upgrade, with --reset-then-reuse-values)" $part) -}}
    {{- end -}}
    {{- if and $source (has $source (values $all.sources)) -}}
      {{- fail (printf "`node.backup.%sVolume` repeats another volume; give each its own" $part) -}}
    {{- end -}}
    {{- $_ := set $all.sources $name $source -}}
  {{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}
