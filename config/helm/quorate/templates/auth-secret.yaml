{{- if and (include "quorate.hasPassword" .) (not .Values.auth.existingSecret) }}
{{- $name := include "quorate.authSecret" . }}
{{- $key := .Values.auth.existingSecretKey }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name | default dict }}
{{- /* A Secret that an earlier revision has rendered must stay in the release, or a rollback to that revision would fail. */}}
{{- $isRendered := and $existing (not (dig "metadata" "annotations" "quorate/generated" "" $existing)) (dig "metadata" "labels" "helm.sh/chart" "" $existing) }}
{{- if or .Values.auth.rootPassword $isRendered }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and so must the password that is stored in them.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
type: Opaque
data:
  {{- if .Values.auth.rootPassword }}
  {{ $key }}: {{ .Values.auth.rootPassword | b64enc }}
  {{- else }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}
