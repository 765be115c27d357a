{{- if include "quorate.checksImage" . }}
{{- /* Only warns, and runs after the change, which may be a repair. */}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.fullname" . }}-image-check
  labels: {{ include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-succeeded
spec:
  # Older versions of Helm do not print the log.
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "quorate.selectorLabels" . | nindent 8 }}
        app.kubernetes.io/component: image-check
        # It needs no network, and a sidecar could keep it from completing.
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "quorate.placement" . | nindent 6 }}
      securityContext: {{ toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: image-check
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ toYaml .Values.containerSecurityContext | nindent 12 }}
          command:
            - bash
            - -c
            - |
              if quorate container chart check 2>/dev/null; then
                  echo "The image can found and restore a cluster."
              else
                  echo {{ include "quorate.oldImageWarning" . | quote }}
              fi
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 500m, memory: 64Mi}
{{- end }}
