{{/* One shard per requested CPU, rounded up, and at most one per 64 MiB of a memory limit. Empty if
the settings or a CPU limit decide, or if there is no request. */}}
{{- define "nacre.shards" -}}
{{- $request := ((.Values.resources).requests).cpu -}}
{{- $limits := (.Values.resources).limits | default dict -}}
{{- $settings := .Values.settings | default dict -}}
{{- if and $request (not (or $limits.cpu (hasKey $settings "nacre.shards") (hasKey $settings "nacre.cores"))) -}}
{{- $cpus := toString $request | trimSuffix "m" | float64 -}}
{{- if hasSuffix "m" (toString $request) -}}
{{- $cpus = divf $cpus 1000 -}}
{{- end -}}
{{- $shards := min 128 (ceil $cpus | int) -}}
{{- range compact (list $limits.memory (get $settings "nacre.memory.limit")) -}}
{{- $shards = min $shards (div (include "nacre.bytes" . | int64) 67108864) -}}
{{- end -}}
{{- max 1 $shards -}}
{{- end -}}
{{- end -}}

{{/* A size such as 512Mi, 1.5G or 4GiB in bytes. All units count as binary, which is close enough. */}}
{{- define "nacre.bytes" -}}
{{- $text := toString . | lower | nospace -}}
{{- $unit := regexFind "[kmgt]" $text -}}
{{- $factor := get (dict "k" 1024 "m" 1048576 "g" 1073741824 "t" 1099511627776) $unit | default 1 -}}
{{- regexReplaceAll "[a-z]+$" $text "" | mulf $factor | int64 -}}
{{- end -}}
