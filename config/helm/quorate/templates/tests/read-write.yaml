apiVersion: v1
kind: Pod
metadata:
  name: {{ include "quorate.fullname" . }}-test
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- include "quorate.placement" . | nindent 2 }}
  securityContext: {{ toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: test
      image: {{ include "quorate.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      securityContext: {{ toYaml .Values.containerSecurityContext | nindent 8 }}
      command:
        - bash
        - -ec
        - |
          {{- .Files.Get "files/common.sh" | nindent 10 }}
          list_members "$ETCDCTL_ENDPOINTS" || log "cannot list the members"
          key=quorate-helm-test/$HOSTNAME
          # After a rollout, a DNS cache can still have the old address of the last pod.
          until quoratectl endpoint health --cluster; do
            ((SECONDS < 45)) || exit 1
            sleep 3
          done
          quoratectl put "$key" works
          [ "$(quoratectl get "$key" --print-value-only)" = works ]
          quoratectl del "$key"
      env:
        - name: ETCDCTL_ENDPOINTS
          value: {{ include "quorate.clientScheme" . }}://{{ include "quorate.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.service.port }}
        {{- include "quorate.clientEnv" . | nindent 8 }}
      volumeMounts:
        - name: tmp
          mountPath: /tmp
        {{- include "quorate.clientTlsMount" . | nindent 8 }}
  volumes:
    - name: tmp
      emptyDir: {}
    {{- include "quorate.clientTlsVolume" . | nindent 4 }}
