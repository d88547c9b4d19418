{{/*
The members of the release as JSON, by role and name. Each has its configuration as its pod needs it, its Secret, its
Service's ports, and `target`, the labels by which the alert rules know it.
*/}}
{{- define "warifu.members" -}}
{{- $_ := required "`genesis` is missing; add --set-file genesis=genesis.toml" .Values.genesis -}}
{{- $all := dict -}}
{{- $names := list -}}
{{- range $role := list "node" "coordinator" "gateway" -}}
  {{- range $name, $given := get $.Values (print $role "s") -}}
    {{- $field := printf "%ss.%s.config" $role $name -}}
    {{- $config := fromToml $given.config -}}
    {{- $table := get (dict "node" "listen" "coordinator" "identity" "gateway" "coordinators") $role -}}
    {{- if or $config.Error (not (hasKey $config $table)) -}}
      {{- $reason := $config.Error | default (printf "it has no [%s]" $table) -}}
      {{- fail (printf "`%s` is not the text of a %s.toml (%s); use --set-file %s=FILE" $field $role $reason $field) -}}
    {{- end -}}
    {{- if has $name $names }}{{ fail (printf "two members are named %s; rename one" $name) }}{{ end -}}
    {{- $names = append $names $name -}}

    {{- $member := dict "name" $name "field" $field "keys" (print "/keys/" $name) "ports" list -}}
    {{- $_ := merge $member (dict "secret" ($given.secret | default $name) "service" ($given.service | default dict)) -}}
    {{- include "warifu.moveFiles" (list $config $member dict) -}}
    {{- include (print "warifu.adapt." $role) (dict "config" $config "member" $member "values" $.Values) -}}
    {{- $files := eq $role "node" | ternary $config.node $config -}}
    {{- $_ := set $files "genesis" "/etc/warifu/genesis.toml" -}}
    {{- if $.Values.roster -}}
      {{- $_ := set $files "roster" "/etc/warifu/roster.json" -}}
    {{- else if $files.roster -}}
      {{- fail (printf "`%s` names a roster; add --set-file roster=roster.json" $field) -}}
    {{- end -}}
    {{- $_ := set $member "config" (toToml $config) -}}
    {{- if and (eq $role "node") $.Values.node.maintenance ($config.node).journal -}}
      {{- /* A recovery writes new keys, and the Secret is read-only. */ -}}
      {{- $_ := set $config.node "keys" "/data/new-keys" -}}
      {{- $_ := set $member "recoveryConfig" (toToml $config) -}}
    {{- end -}}
    {{- $_ := set $all $role (append (get $all $role | default list) $member) -}}
  {{- end -}}
{{- end -}}
{{- if not $all -}}
  {{- fail "the release has no member; add one, for example with --set-file nodes.site-1.config=node.toml" -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* The stores and the KEK are in subdirectories, because the root of a volume does not belong to the pod's user. */}}
{{- define "warifu.adapt.node" -}}
{{- $id := dig "node" "id" 0 .config | int -}}
{{- if lt $id 1 }}{{ fail (printf "`%s` has no `id` in [node]; add the node's id" .member.field) }}{{ end -}}
{{- $_ := merge .member (dict "id" $id "file" (printf "node-%d.toml" $id) "target" (dict "site" (toString $id))) -}}
{{- $_ := mergeOverwrite .config.node (dict "keys" .member.keys "data" "/data/store") -}}
{{- if (.values.node.backup).enabled -}}
  {{- $_ := set .config.node "journal" "/journal" -}}
{{- else if .config.node.journal -}}
  {{- /* A journal that is on none of the administrator's own volumes could only fail. */ -}}
  {{- $isMounted := false -}}
  {{- range .values.node.container.volumeMounts -}}
    {{- $isMounted = or $isMounted (hasPrefix (print (clean .mountPath) "/") (print $.config.node.journal "/")) -}}
  {{- end -}}
  {{- if not $isMounted }}{{ $_ := unset .config.node "journal" }}{{ end -}}
{{- end -}}
{{- $_ := mergeOverwrite .config.listen (dict "admin" "/tmp/admin.sock") -}}
{{- include "warifu.listen" (list .member .config.listen "quic" "quic" 7400 "UDP") -}}
{{- $_ := set .config.listen "http" (print .member.host ":7500") -}}
{{- if eq (dig "kek" "provider" "file" .config) "file" -}}
  {{- $_ := mergeOverwrite .config (dict "kek" (dict "directory" "/kek/keys")) -}}
  {{- $_ := set .member "hasKekVolume" true -}}
{{- end -}}
{{- end -}}

{{- define "warifu.adapt.coordinator" -}}
{{- $_ := merge .member (dict "file" (print .member.name ".toml") "target" (dict "coordinator" .config.name)) -}}
{{- if and .config.ocsp .values.networkPolicy.enabled (not .values.coordinator.extraEgress) -}}
  {{- fail (printf "`%s` has [[ocsp]], which the network policy would block; allow the responder in `coordinator.extraEgress`" .member.field) -}}
{{- end -}}
{{- include "warifu.listen" (list .member (.config.https | default dict) "listen" "https" 8443 "TCP") -}}
{{- $_ := set .config "metrics" (print .member.host ":9400") -}}
{{- end -}}

{{- define "warifu.adapt.gateway" -}}
{{- $_ := merge .member (dict "file" (print .member.name ".toml") "target" (dict "gateway" .member.name)) -}}
{{- include "warifu.listen" (list .member (.config.https | default dict) "listen" "https" 8445 "TCP") -}}
{{- if .config.https.mutual_listen -}}
  {{- include "warifu.listen" (list .member .config.https "mutual_listen" "mutual" 8446 "TCP") -}}
{{- end -}}
{{- $_ := mergeOverwrite .config (dict "metrics" (print .member.host ":9401") "state" "/state/gateway") -}}
{{- end -}}

{{/* Gives the port of a listen address to the Service, and makes the pod listen on a fixed, unprivileged port. */}}
{{- define "warifu.listen" -}}
{{- $member := index . 0 }}{{ $table := index . 1 }}{{ $key := index . 2 }}{{ $inPod := index . 4 -}}
{{- $address := get $table $key | toString -}}
{{- $port := regexFind ":[0-9]+$" $address | trimPrefix ":" -}}
{{- if not $port }}{{ fail (printf "`%s` has no port in `%s`; write it as 0.0.0.0:%d" $member.field $key $inPod) }}{{ end -}}
{{- $_ := set $member "host" (hasPrefix "[" $address | ternary "[::]" "0.0.0.0") -}}
{{- $_ := set $table $key (printf "%s:%d" $member.host $inPod) -}}
{{- $entry := dict "name" (index . 3) "port" (atoi $port) "targetPort" $inPod "protocol" (index . 5) -}}
{{- $_ := set $member "ports" (append $member.ports $entry) -}}
{{- end -}}

{{/*
Points each setting that names a key or certificate at the file of the same name in the member's Secret. The arguments
are a part of the configuration, the member, and the paths that were moved so far.
*/}}
{{- define "warifu.moveFiles" -}}
{{- $value := first . }}{{ $member := index . 1 }}{{ $moved := last . -}}
{{- if kindIs "map" $value -}}
  {{- range $key, $inner := $value -}}
    {{- /* In `[[ocsp]]`, `ca` is the hash of a key. */ -}}
    {{- $isHash := and (eq $key "ca") (regexMatch "^[0-9a-fA-F]{64}$" (toString $inner)) -}}
    {{- if and (not $isHash) (has $key (list "ca" "certificate" "key" "pin_file" "server_ca" "terminal_key" "token_file")) -}}
      {{- $other := get $moved (base $inner) | default $inner -}}
      {{- if ne (clean $other) (clean $inner) -}}
        {{- fail (printf "`%s` names %s and %s, which would be one file in the Secret; rename one" $member.field $other $inner) -}}
      {{- end -}}
      {{- $_ := set $moved (base $inner) $inner -}}
      {{- $_ := set $value $key (print $member.keys "/" (base $inner)) -}}
    {{- else -}}
      {{- include "warifu.moveFiles" (list $inner $member $moved) -}}
    {{- end -}}
  {{- end -}}
{{- else if kindIs "slice" $value -}}
  {{- range $value }}{{ include "warifu.moveFiles" (list . $member $moved) }}{{ end -}}
{{- end -}}
{{- end -}}
