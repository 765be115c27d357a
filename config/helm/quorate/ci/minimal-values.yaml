# One member without a volume or a password.
replicaCount: 1
auth:
  allowAnonymous: true
tls:
  peer:
    enabled: false
persistence:
  enabled: false
podAntiAffinity: none
podDisruptionBudget:
  enabled: false
