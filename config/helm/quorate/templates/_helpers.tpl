{{- define "quorate.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* At most 40 characters: names of pods, Jobs and Services get suffixes. */}}
{{- define "quorate.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" }}
{{- else if contains (include "quorate.name" .) .Release.Name }}
{{- .Release.Name | trunc 40 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "quorate.name" .) | trunc 40 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{- define "quorate.headless" -}}
{{ include "quorate.fullname" . }}-headless
{{- end }}

{{- define "quorate.peerDomain" -}}
{{ include "quorate.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "quorate.selectorLabels" -}}
app.kubernetes.io/name: {{ include "quorate.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Selects the members, not the pods of Jobs. */}}
{{- define "quorate.memberLabels" -}}
{{ include "quorate.selectorLabels" . }}
app.kubernetes.io/component: member
{{- end }}

{{- define "quorate.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
app.kubernetes.io/version: {{ include "quorate.version" . | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{ include "quorate.selectorLabels" . }}
{{- end }}

{{- define "quorate.image" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion }}
{{- if contains "@sha256:" .Values.image.repository }}
{{- .Values.image.repository }}
{{- else if .Values.image.digest }}
{{- .Values.image.repository }}@{{ .Values.image.digest }}
{{- else if regexMatch "^@?sha256:" $tag }}
{{- .Values.image.repository }}@{{ trimPrefix "@" $tag }}
{{- else }}
{{- .Values.image.repository }}:{{ $tag }}
{{- end }}
{{- end }}

{{/* The tag without a digest, as a valid label. */}}
{{- define "quorate.version" -}}
{{- $tag := regexReplaceAll "@?sha256:.*" .Values.image.tag "" | default .Chart.AppVersion }}
{{- regexReplaceAll "[^A-Za-z0-9._-]" $tag "_" | trunc 63 | trimAll "._-" }}
{{- end }}

{{/* The release that the tag names, such as 0.5. Empty for any other tag, and for a digest without a tag. */}}
{{- define "quorate.imageRelease" -}}
{{- $isDigest := contains "@" (include "quorate.image" .) }}
{{- $tag := .Values.image.tag | default (ternary "" .Chart.AppVersion $isDigest) }}
{{- regexFind `^v?0\.[0-9]+\b` $tag | trimPrefix "v" }}
{{- end }}

{{/* Not empty if the chart turns on compact-when-full. It does so only beside a retention, so that no upgrade makes a cluster
     discard history that it has always kept. Whether a release is new would be no guide: with `helm template`, every one is.
     Images up to 0.5 ignore the variable, except with strict-config. */}}
{{- define "quorate.compactsWhenFull" -}}
{{- $settings := .Values.settings | default dict }}
{{- $hasRetention := regexMatch "^default$|^[^-1-9]*[1-9]" (toString (get $settings "auto-compaction-retention")) }}
{{- range .Values.extraEnv }}
{{- if has .name (list "ETCD_AUTO_COMPACTION_RETENTION" "ETCD_COMPACT_WHEN_FULL") }}{{ $hasRetention = false }}{{ end }}
{{- end }}
{{- $mayRefuse := and (get $settings "strict-config") (regexMatch `^(0\.[0-5])?$` (include "quorate.imageRelease" .)) }}
{{- if and $hasRetention (not $mayRefuse) (not (hasKey $settings "compact-when-full")) }}yes{{ end }}
{{- end }}

{{/* A week of history could stop the writes of a store that doesn't discard it when it is full, and 0.6 lets it fill the
     disk. Without a tag, the image is as new as this chart. */}}
{{- define "quorate.defaultRetention" -}}
{{- $isOn := or (include "quorate.compactsWhenFull" .) (eq (toString (get .Values.settings "compact-when-full")) "true") }}
{{- $isOld := and .Values.image.tag (regexMatch `^0\.[0-6]$` (include "quorate.imageRelease" .)) }}
{{- if and $isOn (not $isOld) }}168h{{ else }}1h{{ end }}
{{- end }}

{{- define "quorate.scriptsDigest" -}}
{{ printf "%s%s" (.Files.Get "files/common.sh") (.Files.Get "files/start.sh") | sha256sum | trunc 16 }}
{{- end }}

{{/* The label `job` of the members' metrics. Alerts count the members of a job, so each release needs its own. */}}
{{- define "quorate.job" -}}
{{ .Values.monitoring.job | default (printf "quorate/%s/%s" .Release.Namespace (include "quorate.fullname" .)) }}
{{- end }}

{{/* The claim of a member, as JSON. Kubernetes rejects each change of a StatefulSet's claims. */}}
{{- define "quorate.wantedClaim" -}}
{{- pick .Values.persistence "size" "storageClass" "accessModes" "annotations" | toJson }}
{{- end }}

{{/* The same for the StatefulSet that exists; the wanted claim if there is none. */}}
{{- define "quorate.claim" -}}
{{- $old := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.fullname" .) }}
{{- with dig "spec" "volumeClaimTemplates" list $old | first }}
{{- dict "size" .spec.resources.requests.storage "storageClass" (.spec.storageClassName | default "") "accessModes" .spec.accessModes "annotations" (.metadata.annotations | default dict) | toJson }}
{{- else }}
{{- include "quorate.wantedClaim" . }}
{{- end }}
{{- end }}

{{- define "quorate.serviceAccount" -}}
{{- if .Values.serviceAccount.create }}
{{- .Values.serviceAccount.name | default (include "quorate.fullname" .) }}
{{- else }}
{{- .Values.serviceAccount.name | default "default" }}
{{- end }}
{{- end }}

{{- define "quorate.authSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-auth" (include "quorate.fullname" .)) }}
{{- end }}

{{- define "quorate.clientTlsSecret" -}}
{{ .Values.tls.client.existingSecret | default (printf "%s-client-tls" (include "quorate.fullname" .)) }}
{{- end }}

{{- define "quorate.peerTlsSecret" -}}
{{ .Values.tls.peer.existingSecret | default (printf "%s-peer-tls" (include "quorate.fullname" .)) }}
{{- end }}

{{/* The variables of the members that exist, and CLIENT_CERTIFICATES if they require those, as JSON. Empty for a new release,
     and without access to the cluster. */}}
{{- define "quorate.live" -}}
{{- $old := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.fullname" .) }}
{{- $live := dict }}
{{- with dig "spec" "template" "spec" "containers" list $old | first }}
{{- range .env }}{{ $_ := set $live .name .value }}{{ end }}
{{- $_ := set $live "CLIENT_CERTIFICATES" (has "--client-cert-auth" .args) }}
{{- end }}
{{- toJson $live }}
{{- end }}

{{- define "quorate.requiresCertificates" -}}
{{- if and .Values.tls.client.enabled .Values.tls.client.requireClientCertificate }}yes{{ end }}
{{- end }}

{{- define "quorate.hasPassword" -}}
{{- if kindIs "bool" .Values.auth.enabled }}
{{- if .Values.auth.enabled }}yes{{ end }}
{{- else if not (or .Values.auth.allowAnonymous (include "quorate.requiresCertificates" .)) }}yes{{ end }}
{{- end }}

{{- define "quorate.hasOwnPeerCertificate" -}}
{{- if or .Values.tls.peer.existingSecret (and .Values.tls.peer.enabled .Values.tls.certManager.enabled) }}yes{{ end }}
{{- end }}

{{/* Not empty if TLS between members is only for a new cluster. If the template cannot see the release, its pods find out. */}}
{{- define "quorate.keepsPlainPeers" -}}
{{- if not (and .Values.tls.peer.enabled (include "quorate.hasOwnPeerCertificate" .)) }}yes{{ end }}
{{- end }}

{{- define "quorate.hasPeerTls" -}}
{{- $isOff := eq (toString .Values.tls.peer.enabled) "false" }}
{{- $isPlain := eq (get (include "quorate.live" . | fromJson) "PEER_SCHEME") "http" }}
{{- if not (or $isOff (and $isPlain (include "quorate.keepsPlainPeers" .))) }}yes{{ end }}
{{- end }}

{{- define "quorate.generatesPeerCertificate" -}}
{{- if and (include "quorate.hasPeerTls" .) (not (include "quorate.hasOwnPeerCertificate" .)) }}yes{{ end }}
{{- end }}

{{- define "quorate.clientScheme" -}}
{{ ternary "https" "http" .Values.tls.client.enabled }}
{{- end }}

{{/* Variables for files/common.sh and for quoratectl. A hook runs before the release's own objects exist, and sets
     `isHook` to make the Secrets optional. */}}
{{- define "quorate.clientEnv" -}}
- name: SET_NAME
  value: {{ include "quorate.fullname" . }}
- name: PEER_DOMAIN
  value: {{ include "quorate.peerDomain" . }}
- name: CLIENT_SCHEME
  value: {{ include "quorate.clientScheme" . }}
{{- if .Values.tls.client.enabled }}
- name: ETCDCTL_CACERT
  value: /etc/quorate/client-tls/ca.crt
{{- if .Values.tls.client.requireClientCertificate }}
- name: ETCDCTL_CERT
  value: /etc/quorate/client-tls/tls.crt
- name: ETCDCTL_KEY
  value: /etc/quorate/client-tls/tls.key
{{- end }}
{{- end }}
{{- if include "quorate.hasPassword" . }}
- name: ETCDCTL_USER
  value: root
- name: ETCDCTL_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ include "quorate.authSecret" . }}
      key: {{ .Values.auth.existingSecretKey }}
      {{- if .isHook }}
      optional: true
      {{- end }}
{{- end }}
{{- end }}

{{- define "quorate.clientTlsMount" -}}
{{- if .Values.tls.client.enabled }}
- name: client-tls
  mountPath: /etc/quorate/client-tls
  readOnly: true
{{- end }}
{{- end }}

{{- define "quorate.clientTlsVolume" -}}
{{- if .Values.tls.client.enabled }}
- name: client-tls
  secret:
    secretName: {{ include "quorate.clientTlsSecret" . }}
    defaultMode: 0440
    {{- if .isHook }}
    optional: true
    {{- end }}
{{- end }}
{{- end }}

{{/* Scheduling that members and Jobs share. */}}
{{- define "quorate.placement" -}}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Numbers of values.yaml are floats to Helm: 8589934592 must not become 8.589934592e+09. */}}
{{- define "quorate.flag" -}}
{{- if and (kindIs "float64" .) (eq (float64 .) (floor .)) }}{{ int64 . }}{{ else }}{{ . }}{{ end }}
{{- end }}

{{- define "quorate.validate" -}}
{{- if regexMatch `^0\.[0-4]$` (include "quorate.imageRelease" .) }}
{{- fail "this chart cannot run an image older than 0.5. Upgrade the chart and the image to 0.6 first, and then raise image.tag together with the chart" }}
{{- end }}
{{- range $name, $_ := .Values.settings }}
{{- if or (has $name (list "name" "data-dir" "wal-dir" "config-file" "force-new-cluster" "cert-file" "key-file" "trusted-ca-file" "client-cert-auth")) (hasPrefix "initial-cluster" $name) (hasPrefix "initial-advertise" $name) (hasPrefix "listen-" $name) (hasPrefix "advertise-" $name) (hasPrefix "discovery" $name) (hasPrefix "peer-" $name) }}
{{- fail (printf "settings.%s: the chart sets this flag itself" $name) }}
{{- end }}
{{- end }}
{{- if and .Values.tls.certManager.enabled (not .Values.tls.certManager.issuerRef.name) }}
{{- fail "tls.certManager.issuerRef.name is missing" }}
{{- end }}
{{- if and .Values.tls.client.enabled (not .Values.tls.client.existingSecret) (not .Values.tls.certManager.enabled) }}
{{- fail "tls.client needs an existingSecret, or tls.certManager.enabled" }}
{{- end }}
{{- if and .Values.tls.client.requireClientCertificate (not .Values.tls.client.enabled) }}
{{- fail "tls.client.requireClientCertificate would have no effect; set tls.client.enabled=true, or remove it" }}
{{- end }}
{{- $live := include "quorate.live" . | fromJson }}
{{- $isUnset := not (kindIs "bool" .Values.auth.enabled) }}
{{- $hasPassword := include "quorate.hasPassword" . }}
{{- $wouldBeOpen := not (or $hasPassword .Values.auth.allowAnonymous (include "quorate.requiresCertificates" .)) }}
{{- $wasOpen := and $live (ne (get $live "AUTH") "true") (not $live.CLIENT_CERTIFICATES) }}
{{- /* The Job in secrets.yaml repeats the checks of an existing release, for tools that cannot look it up. */}}
{{- if or $wouldBeOpen (and $isUnset $hasPassword $wasOpen) }}
{{- fail "this release lets anyone read and write without a password. Set auth.enabled=true to close it, after which its clients must log in, or auth.allowAnonymous=true if it is meant to be open" }}
{{- end }}
{{- if and $isUnset (not $hasPassword) (eq (get $live "AUTH") "true") }}
{{- fail "this release has a password, which its pods would lose. Set auth.enabled=true to keep it, or run `quoratectl auth disable` and set auth.enabled=false" }}
{{- end }}
{{- end }}
