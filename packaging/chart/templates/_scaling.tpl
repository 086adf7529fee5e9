{{- define "nacre.storage" -}}
{{- list .Values.storage.size .Values.storage.className | compact | join "/" -}}
{{- end -}}

{{/* The number of pods outside maintenance; 0 if it is unknown. */}}
{{- define "nacre.installedReplicas" -}}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "nacre.name" .) -}}
{{- $settings := lookup "v1" "ConfigMap" .Release.Namespace (include "nacre.name" .) -}}
{{- ($settings.data).replicas | default ($nodes.spec).replicas | int -}}
{{- end -}}

{{/* Whether the installed release is known to need no scaling: it has this number of pods and this
image, and is ready or in maintenance. Never where `lookup` is unavailable, as in Argo CD. */}}
{{- define "nacre.isSettled" -}}
{{- $name := include "nacre.name" . -}}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if $nodes -}}
{{- $replicas := include "nacre.installedReplicas" . | int -}}
{{- $image := (first $nodes.spec.template.spec.containers).image -}}
{{- $isSame := and (eq $replicas (int .Values.replicas)) (eq $image (include "nacre.image" .)) -}}
{{- $isReady := eq (int $nodes.status.readyReplicas) $replicas -}}
{{- $isStopped := or (.Values.maintenance).command (not $nodes.spec.replicas) -}}
{{- if and $isSame (or $isReady $isStopped) }}yes{{ end -}}
{{- end -}}
{{- end -}}

{{/* The hook runs before the release's other objects are applied. So it sees the previous ConfigMap,
and must start without any of them. A sidecar would keep it from completing. */}}
{{- define "nacre.scalingPod" -}}
{{- $scaling := .Values.scaling | default dict -}}
{{- $labels := merge dict ($scaling.podLabels | default dict) (dict "sidecar.istio.io/inject" "false") -}}
{{- $annotations := merge dict ($scaling.podAnnotations | default dict) (dict "linkerd.io/inject" "disabled") -}}
metadata:
  labels:
    {{- include "nacre.podLabels" (dict "context" . "suffix" "-scale" "more" $labels) | nindent 4 }}
  annotations:
    {{- toYaml $annotations | nindent 4 }}
spec:
  {{- include "nacre.jobSpec" . | nindent 2 }}
  containers:
    - name: nacre
      image: {{ include "nacre.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - scale
        - {{ int .Values.replicas | quote }}
        - --address={{ include "nacre.name" . }}-{}.{{ include "nacre.domain" . }}:8848
        - --secret-file=/etc/nacre/cluster/secret
        - --installed=/etc/nacre/installed
        - --storage={{ include "nacre.storage" . }}
        - --timeout={{ add 100 (include "nacre.stopSeconds" .) }}
      env:
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
      terminationMessagePolicy: FallbackToLogsOnError
      resources:
        {{- $small := dict "cpu" "100m" "memory" "128Mi" }}
        {{- $scaling.resources | default (dict "requests" $small "limits" $small) | toYaml | nindent 8 }}
      {{- include "nacre.containerSecurity" . | nindent 6 }}
      volumeMounts:
        - {name: installed, mountPath: /etc/nacre/installed, readOnly: true}
        - {name: cluster-secret, mountPath: /etc/nacre/cluster, readOnly: true}
  volumes:
    - name: installed
      configMap: {name: {{ include "nacre.name" . }}, optional: true}
    - name: cluster-secret
      secret: {secretName: {{ .Values.clusterSecret }}, defaultMode: 0440, optional: true}
{{- end -}}
