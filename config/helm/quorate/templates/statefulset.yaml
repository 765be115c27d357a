{{- include "quorate.validate" . }}
{{- $hasPeerTls := include "quorate.hasPeerTls" . | empty | not }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "quorate.fullname" . }}
  labels: {{ include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "quorate.headless" . }}
  # Pod 0 founds the cluster only when the others report empty volumes, so all must start together.
  podManagementPolicy: Parallel
  {{- /* An upgrade from 0.3 with --reuse-values lacks the value. */}}
  minReadySeconds: {{ hasKey .Values "minReadySeconds" | ternary .Values.minReadySeconds 30 }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.persistence.whenDeleted }}
    whenScaled: {{ .Values.persistence.whenScaled }}
  selector:
    matchLabels: {{ include "quorate.memberLabels" . | nindent 6 }}
  # Nothing below may depend on replicaCount: scaling must not restart the members that stay.
  template:
    metadata:
      labels:
        {{- include "quorate.memberLabels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        quorate/scripts: {{ include "quorate.scriptsDigest" . | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ include "quorate.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- include "quorate.placement" . | nindent 6 }}
      {{- if .Values.affinity }}
      affinity: {{ toYaml .Values.affinity | nindent 8 }}
      {{- else if eq .Values.podAntiAffinity "required" }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "quorate.memberLabels" . | nindent 18 }}
      {{- else if eq .Values.podAntiAffinity "preferred" }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "quorate.memberLabels" . | nindent 20 }}
      {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "quorate.memberLabels" . | nindent 14 }}
        {{- end }}
      securityContext: {{ toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: quorate
          image: {{ include "quorate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ toYaml .Values.containerSecurityContext | nindent 12 }}
          command: [bash, /scripts/start.sh]
          args:
            - --listen-client-urls={{ include "quorate.clientScheme" . }}://0.0.0.0:2379
            - --listen-peer-urls={{ ternary "https" "http" $hasPeerTls }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if .Values.tls.client.enabled }}
            - --cert-file=/etc/quorate/client-tls/tls.crt
            - --key-file=/etc/quorate/client-tls/tls.key
            {{- if .Values.tls.client.requireClientCertificate }}
            - --client-cert-auth
            - --trusted-ca-file=/etc/quorate/client-tls/ca.crt
            {{- end }}
            {{- end }}
            {{- if $hasPeerTls }}
            - --peer-cert-file=/etc/quorate/peer-tls/tls.crt
            - --peer-key-file=/etc/quorate/peer-tls/tls.key
            - --peer-trusted-ca-file=/etc/quorate/peer-tls/ca.crt
            - --peer-client-cert-auth
            {{- if include "quorate.generatesPeerCertificate" . }}
            # Only this release has the certificate. Checking addresses too would depend on DNS caches, and fail in a mesh.
            - --peer-skip-client-san-verification
            {{- end }}
            {{- end }}
            {{- if and .Values.voterCount (not (hasKey .Values.settings "max-learners")) }}
            - --max-learners=9
            {{- end }}
            {{- range $name, $value := .Values.settings }}
            {{- if and (eq $name "auto-compaction-retention") (eq (toString $value) "default") }}
            {{- $value = include "quorate.defaultRetention" $ }}
            {{- end }}
            - {{ printf "--%s=%s" $name (include "quorate.flag" $value) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: REPLICAS
              valueFrom:
                configMapKeyRef:
                  name: {{ include "quorate.fullname" . }}
                  key: replicas
            {{- with .Values.voterCount }}
            - name: VOTERS
              value: {{ . | quote }}
            {{- end }}
            {{- if include "quorate.compactsWhenFull" . }}
            - name: ETCD_COMPACT_WHEN_FULL
              value: "true"
            {{- end }}
            - name: VOLUME
              value: /var/lib/quorate
            - name: POD_DIR
              value: /tmp
            - name: PEER_SCHEME
              value: {{ ternary "https" "http" $hasPeerTls }}
            {{- if and $hasPeerTls (include "quorate.keepsPlainPeers" .) }}
            - name: KEEP_PLAIN_PEERS
              value: "true"
            {{- end }}
            - name: AUTH
              value: {{ include "quorate.hasPassword" . | empty | not | quote }}
            - name: RESTORE
              value: {{ .Values.restore.enabled | quote }}
            {{- if and ((.Values.resources).requests).memory (not ((.Values.resources).limits).memory) }}
            - name: MEMORY_REQUEST
              valueFrom: {resourceFieldRef: {resource: requests.memory, divisor: "1"}}
            {{- end }}
            {{- include "quorate.clientEnv" . | nindent 12 }}
            {{- if .Values.tls.client.enabled }}
            # For quoratectl in `kubectl exec`. The certificate has no entry for 127.0.0.1.
            - name: ETCDCTL_ENDPOINTS
              value: https://$(POD_NAME).$(PEER_DOMAIN):2379
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
            - {name: empty-volume, containerPort: 2382}
            - {name: terminating, containerPort: 2383}
            - {name: staying, containerPort: 2384}
          {{- /* The server gets the last 15 seconds for its shutdown. */}}
          {{- $patience := sub (int .Values.terminationGracePeriodSeconds) 15 }}
          {{- if gt $patience 0 }}
          lifecycle:
            preStop:
              exec:
                # Not in the ConfigMap, which a rollback replaces before it stops the pods.
                command:
                  - timeout
                  - {{ $patience | quote }}
                  - bash
                  - -c
                  - |
                    [ ! -w /proc/1/fd/2 ] || exec 2>>/proc/1/fd/2
                    exec quorate container chart pre-stop
          {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            {{- toYaml .Values.startupProbe | nindent 12 }}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          resources: {{ toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/quorate
            - name: scripts
              mountPath: /scripts
            - name: tmp
              mountPath: /tmp
            {{- include "quorate.clientTlsMount" . | nindent 12 }}
            {{- if $hasPeerTls }}
            - name: peer-tls
              mountPath: /etc/quorate/peer-tls
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: scripts
          configMap:
            name: {{ include "quorate.fullname" . }}
            items:
              - {key: common.sh, path: common.sh}
              - {key: start.sh, path: start.sh}
        - name: tmp
          emptyDir: {}
        {{- include "quorate.clientTlsVolume" . | nindent 8 }}
        {{- if $hasPeerTls }}
        - name: peer-tls
          secret:
            secretName: {{ include "quorate.peerTlsSecret" . }}
            defaultMode: 0440
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if .Values.persistence.enabled }}
  {{- $claim := include "quorate.claim" . | fromJson }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with $claim.annotations }}
        annotations: {{ toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{ toJson $claim.accessModes }}
        {{- with $claim.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $claim.size }}
  {{- end }}
