{{- include "nacre.checkName" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "nacre.name" . }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
spec:
  replicas: {{ if (.Values.maintenance).command }}0{{ else }}{{ .Values.replicas }}{{ end }}
  serviceName: {{ include "nacre.name" . }}-nodes
  # Bootstrap needs every node, and a restarted node needs its peers: no pod becomes ready alone.
  podManagementPolicy: Parallel
  # Time for the clients of a restarted node to register again before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels:
      {{- include "nacre.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "nacre.podLabels" (dict "context" . "suffix" "") | nindent 8 }}
      annotations:
        checksum/settings: {{ include (print $.Template.BasePath "/settings.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- if include "nacre.access" . }}
      serviceAccountName: {{ include "nacre.name" . }}
      automountServiceAccountToken: true
      {{- else }}
      automountServiceAccountToken: false
      {{- end }}
      enableServiceLinks: false
      # A stopping node serves for nacre.stop.delay-ms, then drains for nacre.stop.drain-ms.
      terminationGracePeriodSeconds: {{ max 60 (add 30 (include "nacre.stopSeconds" .)) }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "nacre.podSecurity" . | nindent 6 }}
      containers:
        - name: nacre
          image: {{ include "nacre.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NACOS_SERVER_IP
              value: $(POD_NAME).{{ include "nacre.domain" . }}
            - name: NACOS_SERVERS
              value: {{ include "nacre.members" . }}
            {{- if eq (int .Values.replicas) 1 }}
            - name: NACRE_CLUSTER_SINGLE_MEMBER
              value: "true"
            {{- end }}
            {{- range .Values.env }}
            {{- if has .name (list "POD_NAME" "POD_NAMESPACE" "NACOS_SERVER_IP" "NACOS_SERVERS") }}
            {{- fail (printf "env: %s is set by the chart" .name) }}
            {{- end }}
            {{- list . | toYaml | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8848}
            - {name: grpc, containerPort: 9848}
            - {name: nodes, containerPort: 9849}
            {{- if (.Values.ingress).enabled }}
            - {name: console, containerPort: {{ include "nacre.consolePort" . }}}
            {{- end }}
            {{- if (.Values.dns).enabled }}
            - {name: dns, containerPort: 8600, protocol: UDP}
            - {name: dns-tcp, containerPort: 8600, protocol: TCP}
            {{- end }}
          # Three failures fit into nacre.stop.delay-ms, so a node that leaves gets no new clients.
          readinessProbe:
            httpGet: {path: /v3/console/health/readiness, port: http, scheme: {{ .Values.probeScheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
          # The node opens its ports when it has verified its store, which reads the whole file.
          startupProbe:
            httpGet: {path: /v3/console/health/liveness, port: http, scheme: {{ .Values.probeScheme }}}
            periodSeconds: 2
            failureThreshold: 300
          # Succeeds while the node waits for its peers or catches up, so neither causes a restart.
          livenessProbe:
            httpGet: {path: /v3/console/health/liveness, port: http, scheme: {{ .Values.probeScheme }}}
            periodSeconds: 10
            # An overloaded node responds late, and a restart would add to the load.
            timeoutSeconds: 10
            failureThreshold: 6
          {{- include "nacre.container" . | nindent 10 }}
      volumes:
        {{- include "nacre.volumes" . | nindent 8 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      {{- $selector := dict "matchLabels" (include "nacre.selector" $ | fromYaml) }}
      topologySpreadConstraints:
        {{- range . }}
        {{- set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | list | toYaml | nindent 8 }}
        {{- end }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "nacre.selector" . | nindent 20 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
