{{- if .Values.scaleDown.enabled }}
{{- $old := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.fullname" .) }}
{{- $shrinks := or (not $old) (gt (dig "spec" "replicas" 0 $old | int) (int .Values.replicaCount)) }}
{{- $context := dict "isHook" true "Values" .Values "Release" .Release "Chart" .Chart }}
{{- range $hook := list "pre-upgrade" "pre-rollback" }}
{{- /* An upgrade that does not scale down must not depend on the cluster's health: it may be the repair. What a later
       rollback will change is not known now, so the Job finds that out. */}}
{{- if or $shrinks (eq $hook "pre-rollback") }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.fullname" $ }}-{{ $hook }}
  labels: {{ include "quorate.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    metadata:
      labels:
        {{- include "quorate.selectorLabels" $ | nindent 8 }}
        app.kubernetes.io/component: scale-down
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "quorate.placement" $ | nindent 6 }}
      securityContext: {{ toYaml $.Values.podSecurityContext | nindent 8 }}
      containers:
        - name: scale-down
          image: {{ include "quorate.image" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          securityContext: {{ toYaml $.Values.containerSecurityContext | nindent 12 }}
          command: [quorate, container, chart, scale-down]
          env:
            - name: REPLICAS
              value: {{ $.Values.replicaCount | quote }}
            {{- include "quorate.clientEnv" $context | nindent 12 }}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            {{- include "quorate.clientTlsMount" $ | nindent 12 }}
      volumes:
        - name: tmp
          emptyDir: {}
        {{- include "quorate.clientTlsVolume" $context | nindent 8 }}
{{- end }}
{{- end }}
{{- end }}
