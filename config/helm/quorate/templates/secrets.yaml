{{- /* A Job generates the password and the peer certificate, so that rendering the chart again never changes them. */}}
{{- $set := include "quorate.fullname" . }}
{{- $name := printf "%s-secrets" $set }}
{{- $live := include "quorate.live" . | fromJson }}
{{- $hasPassword := include "quorate.hasPassword" . }}
{{- $wanted := dict }}
{{- if and $hasPassword (not .Values.auth.existingSecret) (not .Values.auth.rootPassword) }}
{{- $_ := set $wanted "PASSWORD_SECRET" (include "quorate.authSecret" .) }}
{{- end }}
{{- if include "quorate.generatesPeerCertificate" . }}
{{- $_ := set $wanted "PEER_SECRET" (include "quorate.peerTlsSecret" .) }}
{{- end }}
{{- $missing := dict }}
{{- range $variable, $secret := $wanted }}
{{- if not (lookup "v1" "Secret" $.Release.Namespace $secret) }}{{ $_ := set $missing $variable $secret }}{{ end }}
{{- end }}
{{- $checksRelease := and (not $live) (not (kindIs "bool" .Values.auth.enabled)) }}
{{- /* An older image would leave the release open, and fails in the Job. */}}
{{- $closes := and $live $hasPassword (ne (get $live "AUTH") "true") }}
{{- if or $missing $checksRelease $closes }}
apiVersion: v1
kind: ServiceAccount
metadata: {{ include "quorate.secretsHook" (list . -2) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ include "quorate.secretsHook" (list . -2) | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $set | quote }}]}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: ["{{ $set }}-0"]}
  {{- with $missing }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: {{ values . | sortAlpha | toJson }}}
  # Kubernetes cannot limit this verb to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ include "quorate.secretsHook" (list . -2) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quorate.secretsHook" (list . -1) | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # With `kubectl apply`, nothing else deletes it, and the pod of a Job cannot change.
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels:
        {{- include "quorate.selectorLabels" . | nindent 8 }}
        app.kubernetes.io/component: secrets
        # It only calls the API server, and a sidecar could keep it from completing.
        sidecar.istio.io/inject: "false"
      annotations:
        linkerd.io/inject: disabled
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- include "quorate.placement" . | nindent 6 }}
      securityContext: {{ toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: secrets
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ toYaml .Values.containerSecurityContext | nindent 12 }}
          command:
            - bash
            - -c
            - |
              [[ $(quorate container chart 2>&1) == *secrets* ]] && exec quorate container chart secrets
              echo "The image is too old to generate Secrets or to close a release. Use the image of this chart's version." >&2
              exit 1
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: SET_NAME, value: {{ $set | quote }}}
            - {name: PEER_DOMAIN, value: {{ include "quorate.peerDomain" . }}}
            - {name: POD_DIR, value: /tmp}
            - {name: PASSWORD_KEY, value: {{ .Values.auth.existingSecretKey | quote }}}
            {{- if $checksRelease }}
            - {name: {{ $hasPassword | empty | ternary "REFUSE_PASSWORD_RELEASE" "REFUSE_OPEN_RELEASE" }}, value: "true"}
            {{- end }}
            {{- range $variable, $secret := $missing }}
            - {name: {{ $variable }}, value: {{ $secret | quote }}}
            - name: {{ $variable }}_MANIFEST
              # Argo CD would delete a Secret that has the label of the instance. Helm may adopt this one.
              value: |
                apiVersion: v1
                kind: Secret
                metadata:
                  name: {{ $secret }}
                  labels:
                    app.kubernetes.io/name: {{ include "quorate.name" $ | quote }}
                    app.kubernetes.io/managed-by: Helm
                  annotations:
                    quorate/generated: "true"
                    meta.helm.sh/release-name: {{ $.Release.Name | quote }}
                    meta.helm.sh/release-namespace: {{ $.Release.Namespace | quote }}
                type: Opaque
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 500m, memory: 64Mi}
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {medium: Memory}
{{- end }}

{{/* The metadata of the Job and its permissions. Takes the context and a weight. */}}
{{- define "quorate.secretsHook" -}}
name: {{ include "quorate.fullname" (first .) }}-secrets
labels: {{ include "quorate.labels" (first .) | nindent 2 }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
