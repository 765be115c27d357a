# Everything that needs no object from outside the chart, except cert-manager and the Prometheus operator.
replicaCount: 5
image:
  repository: registry.example.com/infra/quorate
  tag: 0.7.0
imagePullSecrets:
  - name: registry
settings:
  auto-compaction-retention: 30m
  quota-backend-bytes: 8589934592
  log-level: warn
auth:
  enabled: true
tls:
  client:
    enabled: true
    requireClientCertificate: true
  peer:
    enabled: true
  certManager:
    enabled: true
    issuerRef:
      name: internal-ca
      kind: ClusterIssuer
    extraDnsNames: [quorate.example.com]
persistence:
  size: 50Gi
  storageClass: fast
  annotations:
    example.com/backup: "no"
  whenScaled: Delete
service:
  type: LoadBalancer
  annotations:
    example.com/internal: "true"
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 2Gi}
podAntiAffinity: required
nodeSelector:
  kubernetes.io/os: linux
tolerations:
  - key: dedicated
    operator: Equal
    value: quorate
    effect: NoSchedule
priorityClassName: system-cluster-critical
podAnnotations:
  example.com/team: platform
podLabels:
  example.com/tier: data
extraEnv:
  - name: TZ
    value: UTC
monitoring:
  serviceMonitor:
    enabled: true
    labels: {release: prometheus}
  prometheusRule:
    enabled: true
    labels: {release: prometheus}
networkPolicy:
  enabled: true
  clients:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: apps}
  metrics:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
backup:
  enabled: true
  timeZone: Europe/Berlin
  persistence:
    storageClass: slow
