# Every value is described in README.md.

replicaCount: 3
# Pods beyond this number are read replicas, which serve all requests and do not vote. 0: all pods vote.
voterCount: 0

image:
  # No image is published yet: build one, push it to a registry of yours, and set its name here.
  repository: quorate
  # The chart's appVersion if empty.
  tag: ""
  # Such as sha256:0123…. Replaces the tag.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

# Flags of `quorate`, without dashes. The chart sets names, addresses, directories and certificates.
settings:
  # `default` is a week, or an hour if compact-when-full is off.
  auto-compaction-retention: default
  # On unless the retention is 0 or missing.
  # compact-when-full: false
  # rocksdb, the default, or fjall. After a change, the pods convert their stores one by one.
  # storage-backend: fjall
  # quota-backend-bytes: 8589934592

auth:
  # If null, a new release gets a password unless it requires client certificates or allows anonymous clients, and an
  # existing one stays as it is. true also closes an existing release, whose clients must then log in.
  enabled: null
  # Says that anyone who can reach the release may read and change all data.
  allowAnonymous: false
  # Generated once, inside the cluster, if this and existingSecret are empty.
  rootPassword: ""
  existingSecret: ""
  existingSecretKey: root-password

tls:
  # Secrets with tls.crt, tls.key and ca.crt.
  client:
    enabled: false
    existingSecret: ""
    requireClientCertificate: false
  peer:
    # If null, a new cluster uses TLS between its members, and one that was created without it continues that way.
    enabled: null
    # If empty, the certificate is generated once, inside the cluster. With `enabled: true`, cert-manager can issue it instead.
    existingSecret: ""
  # Creates the certificate of each side that has `enabled: true` and no existingSecret.
  certManager:
    enabled: false
    issuerRef: {}
    #  name: my-ca
    #  kind: ClusterIssuer
    duration: 2160h
    renewBefore: 720h
    extraDnsNames: []

persistence:
  enabled: true
  size: 8Gi
  storageClass: ""
  accessModes: [ReadWriteOnce]
  annotations: {}
  # What happens to the volumes of deleted pods: Retain or Delete.
  whenDeleted: Retain
  whenScaled: Retain

# Creates the cluster from a snapshot that you copy into the first pod. See docs/operate/helm.md#restore.
restore:
  enabled: false

service:
  type: ClusterIP
  port: 2379
  nodePort: null
  annotations: {}
  labels: {}

# If you set a memory limit below 1Gi, lower the request too.
resources:
  requests:
    cpu: 100m
    memory: 1Gi

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Keeps members on different nodes: preferred, required or none.
podAntiAffinity: preferred
affinity: {}
# Spread over zones if empty.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
# A deleted pod keeps running until the others have a quorum without it, but no longer than this. It usually takes seconds.
terminationGracePeriodSeconds: 600
# Pause between the pods of a rollout, during which DNS caches drop the old address.
minReadySeconds: 30

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

serviceAccount:
  create: true
  name: ""
  annotations: {}

# A member serves its probes only after it has reached a quorum. Until then, the startup probe must not restart it.
startupProbe:
  periodSeconds: 5
  failureThreshold: 720
livenessProbe:
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
  terminationGracePeriodSeconds: 60
readinessProbe:
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 3

# An ETCD_* variable replaces the same entry of `settings`.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

monitoring:
  # The label `job` of the metrics. If empty, quorate/NAMESPACE/NAME with the name of the StatefulSet.
  job: ""
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

networkPolicy:
  # Closes all other ports to pods outside the release.
  enabled: true
  # Sources of client connections, as in a NetworkPolicy's `from`. Everything may connect if empty.
  clients: []
  # Sources that may read the metrics. Everything may if empty.
  metrics: []

backup:
  enabled: false
  schedule: "15 */6 * * *"
  timeZone: null
  # Number of snapshots to keep.
  keep: 28
  activeDeadlineSeconds: 3600
  persistence:
    existingClaim: ""
    size: 20Gi
    storageClass: ""
    accessModes: [ReadWriteOnce]
  resources:
    requests:
      cpu: 100m
      memory: 64Mi

scaleDown:
  # Removes members from the cluster before `helm upgrade` or `helm rollback` deletes their pods.
  enabled: true
