{{- if ne (toString (.Values.scaling).enabled) "false" }}
{{- $pod := include "nacre.scalingPod" . }}
# Prepares the membership for `replicas`. If it fails, the release is not changed.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "nacre.name" . }}-scale-{{ sha256sum $pod | trunc 6 }}
  labels:
    {{- include "nacre.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ if not (include "nacre.isSettled" .) }}pre-upgrade,{{ end }}pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  backoffLimit: 0
  # A Job that cannot start must not change the members long after its upgrade has failed.
  activeDeadlineSeconds: {{ add 240 (include "nacre.stopSeconds" .) }}
  ttlSecondsAfterFinished: 3600
  template:
    {{- $pod | nindent 4 }}
{{- end }}
