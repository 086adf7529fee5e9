apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "nacre.name" . }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
data:
  application.properties: |
    nacre.cluster.secret.file=/etc/nacre/cluster/secret
    {{- if not (hasKey .Values.settings "nacre.cluster.bootstrap") }}
    nacre.cluster.bootstrap=all
    {{- end }}
    nacre.engine={{ .Values.engine }}
    {{- if (.Values.backup).claimName }}
    nacre.backup.directory=/var/backups/nacre
    nacre.backup.interval-seconds={{ int .Values.backup.intervalSeconds }}
    nacre.backup.keep={{ int .Values.backup.keep }}
    {{- end }}
    {{- if .Values.kubernetes.import }}
    nacre.kubernetes.enabled=true
    {{- with .Values.kubernetes.namespaces }}
    nacre.kubernetes.namespaces={{ join "," . }}
    {{- end }}
    {{- end }}
    {{- with .Values.kubernetes.publish }}
    nacre.kubernetes.publish={{ join "," . }}
    {{- end }}
    {{- with .Values.kubernetes.resources }}
    nacre.kubernetes.resources={{ join "," . }}
    {{- end }}
    {{- range $key, $value := .Values.settings }}
    {{ $key }}={{ kindIs "string" $value | ternary $value (toJson $value) }}
    {{- end }}
