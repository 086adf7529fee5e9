{{- if (.Values.podMonitor).enabled }}
{{- $monitor := .Values.podMonitor }}
{{- $labels := merge (include "nacre.labels" . | fromYaml) ($monitor.labels | default dict) }}
{{- $job := printf "nacre/%s/%s" .Release.Namespace (include "nacre.name" .) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "nacre.name" . }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "nacre.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      scheme: {{ lower .Values.probeScheme }}
      interval: {{ $monitor.interval | default "15s" }}
      # Some metrics have a label `namespace` of their own.
      honorLabels: true
      {{- with $monitor.tlsConfig }}
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $monitor.tokenSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- if ne (toString $monitor.rules) "false" }}
{{- /* Every selector gets the job, or each release would also alert for all others. */}}
{{- $rules := .Files.Get "files/alerts.yml" | fromYaml }}
{{- range $rules.groups }}
{{- range .rules }}
{{- $expr := regexReplaceAll `\b(up|nacre_\w+)\b(?:\{([^}]*)\})?` .expr (printf `${1}{job=%q,${2}}` $job) }}
{{- $_ := set . "expr" (replace ",}" "}" $expr) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "nacre.name" . }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
