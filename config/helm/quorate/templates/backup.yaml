{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "quorate.fullname" .) }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  {{- with .Values.backup.timeZone }}
  timeZone: {{ . }}
  {{- end }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ .Values.backup.activeDeadlineSeconds }}
      template:
        metadata:
          labels:
            {{- include "quorate.selectorLabels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- include "quorate.placement" . | nindent 10 }}
          securityContext: {{ toYaml .Values.podSecurityContext | nindent 12 }}
          containers:
            - name: backup
              image: {{ include "quorate.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              securityContext: {{ toYaml .Values.containerSecurityContext | nindent 16 }}
              command:
                - bash
                - -c
                - | {{ printf "%s\n%s" (.Files.Get "files/common.sh") (.Files.Get "files/backup.sh") | nindent 18 }}
              env:
                - name: REPLICAS
                  valueFrom:
                    configMapKeyRef:
                      name: {{ include "quorate.fullname" . }}
                      key: replicas
                - name: KEEP
                  value: {{ .Values.backup.keep | quote }}
                {{- include "quorate.clientEnv" . | nindent 16 }}
              resources: {{ toYaml .Values.backup.resources | nindent 16 }}
              volumeMounts:
                - name: backup
                  mountPath: /backup
                - name: tmp
                  mountPath: /tmp
                {{- include "quorate.clientTlsMount" . | nindent 16 }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ .Values.backup.persistence.existingClaim | default $name }}
            - name: tmp
              emptyDir: {}
            {{- include "quorate.clientTlsVolume" . | nindent 12 }}
{{- if not .Values.backup.persistence.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
  annotations:
    # Uninstalling the release must not delete its backups.
    helm.sh/resource-policy: keep
spec:
  accessModes: {{ toJson .Values.backup.persistence.accessModes }}
  {{- with .Values.backup.persistence.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.backup.persistence.size }}
{{- if ne (dig "status" "phase" "" (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name)) "Bound" }}
{{- $pod := include "quorate.bindingPod" . }}
---
# Storage with WaitForFirstConsumer binds a claim only when a pod uses it, and `helm install --wait` waits for that.
apiVersion: batch/v1
kind: Job
metadata:
  # The pod of a Job cannot change.
  name: {{ $name }}-bind-{{ sha256sum $pod | trunc 8 }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
spec:
  template: {{ $pod | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.bindingPod" -}}
metadata:
  labels:
    {{- include "quorate.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: backup
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- include "quorate.placement" . | nindent 2 }}
  securityContext: {{ toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: bind
      image: {{ include "quorate.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      securityContext: {{ toYaml .Values.containerSecurityContext | nindent 8 }}
      command: [test, -w, /backup]
      resources: {{ toYaml .Values.backup.resources | nindent 8 }}
      volumeMounts:
        - name: backup
          mountPath: /backup
  volumes:
    - name: backup
      persistentVolumeClaim:
        claimName: {{ include "quorate.fullname" . }}-backup
{{- end }}
