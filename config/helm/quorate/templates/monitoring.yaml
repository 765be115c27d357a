{{- if .Values.monitoring.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.monitoring.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{ include "quorate.memberLabels" . | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ .Values.monitoring.serviceMonitor.interval }}
      relabelings:
        # The alerts select this job.
        - {targetLabel: job, replacement: {{ include "quorate.job" . | quote }}}
{{- end }}
---
{{- if .Values.monitoring.prometheusRule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "quorate.fullname" . }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    {{- with .Values.monitoring.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
{{- /* Each metric selects this release, or every release would alert for all of them. */}}
{{- $job := printf "job=%q" (include "quorate.job" .) }}
{{- $metric := `\b((?:etcd|quorate|grpc_server)_[a-z_]+)` }}
{{- $rules := .Files.Get "files/alerts.yml" | replace `job=~"quorate(/.*)?"` `job="quorate"` }}
{{- $rules = regexReplaceAll (print $metric `\{`) $rules `${1}{job="quorate",` }}
{{- $rules = regexReplaceAll (print $metric `([^a-z_{])`) $rules `${1}{job="quorate"}${2}` }}
spec: {{ replace `job="quorate"` $job $rules | nindent 2 }}
{{- end }}
