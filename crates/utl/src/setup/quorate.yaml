# Configuration of the quorate service. /usr/share/doc/quorate/node.yaml explains every setting.
# After a change, run `systemctl restart quorate` on one machine at a time.
name:
data-dir: /var/lib/quorate
# Refuse to start if a setting is misspelled.
strict-config: true

listen-client-urls:
advertise-client-urls:
listen-peer-urls:
initial-advertise-peer-urls:
# Metrics, health checks and the manual. This port needs no certificate, and gives no access to keys.
listen-metrics-urls:

# These are read only while the data directory is empty. With `existing`, a member never creates a new cluster.
initial-cluster:
initial-cluster-token:
initial-cluster-state: new

# Every client needs a certificate, whose common name is its user name.
client-transport-security:
  cert-file: /etc/quorate/server.pem
  key-file: /etc/quorate/server.key
  trusted-ca-file: /etc/quorate/ca.pem
  crl-file: /etc/quorate/revocations.crl
  client-cert-auth: true
# Members have a CA of their own, so that no client can act as one.
peer-transport-security:
  cert-file: /etc/quorate/peer.pem
  key-file: /etc/quorate/peer.key
  trusted-ca-file: /etc/quorate/peer-ca.pem
  crl-file: /etc/quorate/revocations.crl
  client-cert-auth: true

# How long you can undo a change. Remove this line for Kubernetes, which compacts by itself.
auto-compaction-retention: 7d
# Discard the oldest history earlier if the store or its disk is nearly full.
compact-when-full: true
# Writes fail when the store reaches this size.
quota-backend-bytes: 8GiB
# Log all requests except reads. The rotated files take up to 1.2 GB. The journal would drop records under load.
audit:
  output: /var/log/quorate/audit.log
