{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "quorate.fullname" . }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "quorate.memberLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Members, and this release's Jobs.
    - from:
        - podSelector:
            matchLabels: {{ include "quorate.selectorLabels" . | nindent 14 }}
      ports: [{port: client}, {port: peer}, {port: metrics}, {port: empty-volume}, {port: terminating}, {port: staying}]
    - ports: [{port: client}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: metrics}]
      {{- with .Values.networkPolicy.metrics }}
      from: {{ toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
