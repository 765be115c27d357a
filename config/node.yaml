# Every setting, with its default value. To start a member with this file, run: quorate --config-file node.yaml
# To check the file without starting a member, run: quorate check --config-file node.yaml
#
# Quorate uses the same keys as etcd, so existing etcd files work. An unknown key causes a warning, or an error if it looks
# like a setting for security, a directory, the membership or the backup. The file overrides flags and ETCD_* variables.
#
# Write durations as 300ms, 10s or 1h30m. A bare number means nanoseconds, as in etcd.
# Write sizes as 1048576, 8GiB, 8Gi or 1.5GB.

# --- Member -----------------------------------------------------------------------------------------------------------
# Member name, as used in `initial-cluster`.
name: default
# Data directory, created if it is missing. Defaults to <name>.etcd.
data-dir: default.etcd
# Treat configuration warnings, such as an unknown or obsolete key, as errors.
strict-config: false

# Comma-separated URLs to listen on. Each needs http:// or https://, an IP address or localhost, and a port. Use
# http://0.0.0.0:2379 to listen on all IPv4 and IPv6 addresses.
listen-client-urls: http://localhost:2379
listen-peer-urls: http://localhost:2380
# URLs to advertise to clients and peers. They must be reachable from other machines.
advertise-client-urls: http://localhost:2379
initial-advertise-peer-urls: http://localhost:2380

# --- Cluster ----------------------------------------------------------------------------------------------------------
# Names and peer URLs of all initial members: n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380
# Defaults to this member only. The `initial-cluster` settings are used only while the data directory is empty.
initial-cluster: ""
# Use `new` to create a cluster, or `existing` to join one after `quoratectl member add`.
initial-cluster-state: new
# A unique token that keeps separate clusters from mixing by accident.
initial-cluster-token: etcd-cluster

# Reject membership changes that could cause a loss of quorum.
strict-reconfig-check: true
# Maximum number of learners in the cluster. Each one uses some of the leader's bandwidth.
max-learners: 1
# Enables automatic member replacement. Members with an empty data directory join automatically, and are promoted until the
# cluster has this many voters. 0 disables it. See docs/operate/manual-setup.md#automatic-member-replacement.
target-voters: 0
# With `target-voters`, how long a voter can be unreachable before a learner replaces it.
replace-after: 5m
# Keep the current cluster version, so that you can roll back to etcd 3.5 or 3.6 after a migration.
keep-cluster-version: false

# Interval between leader heartbeats, in milliseconds. Set it to roughly the round-trip time between members.
heartbeat-interval: 100
# How long to wait for a heartbeat before starting an election, in milliseconds. Set it to about ten heartbeats.
election-timeout: 1000
# Leadership moves to the healthy member with the highest priority, from 0 to 65535. Lower it on small or remote members.
leader-priority: 100
# Transfer leadership automatically when the leader's disk is slow or another member has a higher priority. A leader whose
# disk hangs steps down even if this is false.
auto-handover: true
# Join as a replica: a non-voting member that serves the full API. See docs/operate/replicas.md.
replica: false
# Let followers complete reads and writes in one round trip to the leader instead of two.
one-round-trip: true
# Check that an election can be won before starting it, so that a reconnecting member doesn't disrupt the leader.
pre-vote: true
# At startup, wait only one heartbeat for a leader instead of a full election timeout.
initial-election-tick-advance: true

# --- Discovery --------------------------------------------------------------------------------------------------------
# There are three ways to find the initial members without `initial-cluster`. Use only one of them.
#
# 1. DNS: a domain with SRV records for _etcd-server._tcp, or _etcd-server-ssl._tcp for TLS. If `discovery-srv-name`
#    is `x`, the service names become _etcd-server-x._tcp and _etcd-server-ssl-x._tcp.
discovery-srv: ""
discovery-srv-name: ""
# 2. An existing Quorate or etcd cluster. First store the size of the new cluster there:
#    quoratectl --endpoints URL put /_etcd/registry/TOKEN/_config/size 3
discovery-config:
  token: ""
  client:
    endpoints: []
    dial-timeout: 2s
    request-timeout: 5s
    keepalive-time: 2s
    keepalive-timeout: 6s
    secure:
      insecure-transport: true
      insecure-skip-tls-verify: false
      cert: ""
      key: ""
      cacert: ""
    auth:
      username: ""
      password: ""
# 3. A discovery URL. To get one from a Quorate cluster, run: curl 'http://MEMBER:2379/new?size=3'
discovery: ""

# --- TLS --------------------------------------------------------------------------------------------------------------
# All files are in PEM format. They are reloaded when they change, without a restart.

# For https:// URLs in `listen-client-urls`, `listen-client-http-urls` and `listen-metrics-urls`.
client-transport-security:
  cert-file: ""
  key-file: ""
  # Certificate with which a replica adds itself to the cluster.
  client-cert-file: ""
  client-key-file: ""
  # If set, clients must present a certificate signed by one of these CAs.
  trusted-ca-file: ""
  # Require client certificates. With authentication enabled, requests without a token use the common name as the user name.
  client-cert-auth: false
  # Accept only certificates with one of these common names, or valid for one of these host names. Set only one list.
  allowed-cn: []
  allowed-hostname: []
  # Certificate revocation list (PEM or DER). Adding a certificate also closes its open connections.
  crl-file: ""
  # Use a self-signed certificate, stored in <data-dir>/fixtures/client. This encrypts traffic but doesn't authenticate the
  # server.
  auto-tls: false

# For https:// URLs in `listen-peer-urls`, and for connections to other members.
peer-transport-security:
  cert-file: ""
  key-file: ""
  # Certificate for outgoing connections. Defaults to the certificate above.
  client-cert-file: ""
  client-key-file: ""
  # If set, peers must present a certificate signed by one of these CAs.
  trusted-ca-file: ""
  client-cert-auth: false
  # Accept only members whose certificate has one of these common names, or is valid for one of these host names.
  allowed-cn: []
  allowed-hostname: []
  # Accept peers that connect from an address that isn't listed in their certificate.
  skip-client-san-verification: false
  crl-file: ""
  # Use a self-signed certificate, stored in <data-dir>/fixtures/peer. This encrypts traffic but lets anyone connect as a peer.
  auto-tls: false

# Lifetime of self-signed certificates, in years.
self-signed-cert-validity: 1
# TLS1.2 or TLS1.3. The maximum defaults to TLS1.3.
tls-min-version: TLS1.2
tls-max-version: ""
# Allowed TLS 1.2 cipher suites, using Go's names. Defaults to all suites with forward secrecy and authenticated encryption.
cipher-suites: []

# --- Authentication ---------------------------------------------------------------------------------------------------
# Token type. For JSON Web Tokens, use: jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m
auth-token: simple
# Idle time before a simple token expires, in seconds.
auth-token-ttl: 300
# Password hashing cost, from 4 to 31. Each step doubles the time.
bcrypt-cost: 10
# Maximum number of concurrent password checks, each of which uses one core. 0 means half the cores, from 2 to 16.
max-password-checks: 0
# Number of users whose verified passwords are cached in memory as keyed hashes. If 0, every login runs bcrypt.
password-cache-size: 10000

# --- Limits -----------------------------------------------------------------------------------------------------------
# Reject writes when the store exceeds this size. 0 means 2 GiB, and a negative number means no limit.
quota-backend-bytes: 0
# Clear the NOSPACE alarm and accept writes again once 10% of the quota has been free for this long. If 0s, you have to run
# `quoratectl alarm disarm` yourself, as in etcd.
quota-alarm-clear-delay: 1m
# When the store reaches this percentage of the quota, log a warning that lists the most heavily written prefixes. 0
# disables the warning.
quota-warning-percent: 80
# Per-prefix quotas, such as [/apps/=2GiB, /apps/=1000keys], and per-user quotas, such as [alice=2GiB]. A user's quota
# covers all keys that the user can write. History is limited separately. Set the same quotas on all members, because each
# member checks only the writes that it receives.
quota-prefixes: []
quota-users: []
# Maximum size of a write request.
max-request-bytes: 1572864
# Maximum number of operations in a transaction.
max-txn-ops: 128
# Maximum number of keys that a transaction can scan across all of its ranges, deletes and comparisons. One full scan of the
# store is always allowed.
max-txn-keys: 1000000
# After this long without a leader, disconnect the clients that are known to fail over automatically. Defaults to three
# times `election-timeout`. If 0, all requests wait as they do in etcd, even on a lagging member.
leader-loss-timeout: ""
# Disconnect all clients after that timeout, including Python and JSON clients, which must handle the errors themselves.
leader-loss-all-clients: false
# Maximum number of concurrent calls per connection. The default value is treated as 10000.
max-concurrent-streams: 4294967295
# Ping clients that have been idle for the interval, and disconnect those that don't answer within the timeout.
grpc-keepalive-interval: 2h
grpc-keepalive-timeout: 20s
# Disconnect clients that ping more often than this. 0s means 5 minutes, as in etcd.
grpc-keepalive-min-time: 5s

# Per-client limits. Clients are identified by user name, falling back to their certificate and then their address. 0 means
# no limit. Rejected requests are safe to retry. See docs/operate/quotas.md.
limits:
  requests-per-second: 0
  # Number of requests allowed in a burst. 0 means one second's worth.
  burst: 0
  # Bandwidth limit for requests and responses combined.
  bytes-per-second: 0
  # Maximum number of open watches.
  watches: 0
  # Overrides for individual clients, such as {kube-apiserver: {requests-per-second: 0, watches: 10000}}
  users: {}
  certificates: {}
  addresses: {}

# --- Audit log --------------------------------------------------------------------------------------------------------
# Records who requested what, as JSON lines. See docs/operate/audit.md.
audit:
  # A file path, stdout, or otlp://HOST:PORT for an OpenTelemetry collector. Leave empty to disable the audit log.
  output: ""
  # The size at which to rotate the file, and the number of rotated files to keep.
  max-file-megabytes: 100
  max-files: 10
  # The first matching rule applies. Rules can match on `users`, key `prefixes` and types of `requests`.
  rules:
    - level: metadata
      requests: [write, login, permissions, maintenance]

# --- Compaction -------------------------------------------------------------------------------------------------------
# How much history to keep. The retention is a duration in `periodic` mode, where a bare number means hours, and a number of
# revisions in `revision` mode. 0 keeps all history until a client compacts it.
auto-compaction-mode: periodic
auto-compaction-retention: "0"
# Discard the oldest history when the store is nearly full, even if it is younger than the retention. Only current data can
# then exceed the quota. Use the same value on all members.
compact-when-full: false
# The number of revisions to delete per batch, and the pause between batches. 0 means 1000 revisions and 10 ms. Batches grow
# up to 16 times larger under write load.
compaction-batch-limit: 0
compaction-sleep-interval: 0s
# Defragment at startup if that would free at least this many megabytes. 0 disables it.
bootstrap-defrag-threshold-megabytes: 0

# --- Storage ----------------------------------------------------------------------------------------------------------
# These two settings don't exist in etcd.
storage:
  # Storage engine: rocksdb, fjall (written in Rust), or memory, which loses all data when the process exits.
  backend: rocksdb
  # Memory limit for caches and unflushed writes combined. RocksDB uses only as much as the data needs. 0 means 25% of the
  # machine's or container's memory.
  memory-bytes: 0
# Directory for the Raft log. Use a dedicated disk if other writes slow it down. Defaults to <data-dir>/member/wal.
wal-dir: ""
# Number of entries to apply between Raft log truncations.
snapshot-count: 10000
# Log entries to keep for slow or absent members. A member that is further behind gets a snapshot. While the disk has
# room, a voter keeps older entries too, up to a third of the data's size before compaction. A value above 5000 is honoured
# beyond that size, and a value below 5000 turns the extra log off.
snapshot-catchup-entries: 5000

# --- Continuous backup ------------------------------------------------------------------------------------------------
# One member uploads every write within about a second. Use `quorateutl restore` to restore to any point in time.
backup:
  # An existing directory, such as a network mount, or s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH. Set it on
  # all members, or leave it empty to disable continuous backup. Credentials come from the environment. See docs/operate/backup.md.
  destination: ""
  # How often to upload new writes. Cloud storage providers charge for each upload.
  interval: 1s
  # How often to upload a base snapshot. A restore replays the writes made since the preceding snapshot.
  snapshot-interval: 6h
  # How far back you can restore. Older objects are deleted.
  retention: 168h
  # File containing an encryption key of 64 hexadecimal digits. Generate one with: openssl rand -hex 32
  encryption-key-file: ""
  # Restore the latest backup if all initial members start with empty data directories.
  restore-on-start: false

# --- Logging ----------------------------------------------------------------------------------------------------------
# Minimum level to log: debug, info, warn or error.
log-level: info
# Use `json` for JSON lines, or `console` for human-readable text.
log-format: json
# Where to write logs: stderr, stdout or file paths. `default` means stderr.
log-outputs: [default]
# Rotate the log file by renaming it to NAME-TIME.log. `maxsize` is in megabytes and `maxage` is in days. 0 means no limit,
# except for `maxsize`, where it means 100.
enable-log-rotation: false
log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'
# Warn about requests that take longer than this to apply, or to complete.
warning-apply-duration: 100ms
warning-unary-request-duration: 300ms

# --- Monitoring and HTTP ----------------------------------------------------------------------------------------------
# Additional URLs that serve /metrics, /health, /livez and /readyz. The client URLs serve them too.
listen-metrics-urls: ""
# Use `extensive` to add request latency histograms.
metrics: basic
# Count the instances of the services under these key prefixes, such as [shop/services/]. Their names appear in /metrics,
# which needs no login.
metrics-service-prefixes: []
# Separate URLs for HTTP. If set, `listen-client-urls` serves only gRPC.
listen-client-http-urls: ""
# Serve the JSON API under /v3/.
enable-grpc-gateway: true
# Origins allowed to call the JSON API from a browser, such as https://ui.example.com, or "*" for any. By default, only
# same-origin requests are allowed.
cors: ""
# Host names allowed in plain HTTP requests, or "*" for any. List your host names to prevent DNS rebinding.
host-whitelist: "*"
# Serve discovery URLs, which let the members of a new cluster find each other. With authentication enabled, those members
# need a user with write access to /_etcd/registry/.
enable-discovery-service: true
# Serve the web console and its API, which quoratectl also uses for search, history and decoded values.
enable-console: true
# A protobuf FileDescriptorSet for decoding Kubernetes objects. Without it, the console shows unknown fields by number.
console-descriptors: ""

# --- Tracing ----------------------------------------------------------------------------------------------------------
# Send request traces to an OpenTelemetry collector.
enable-distributed-tracing: false
# Address of the collector, which must accept OTLP over gRPC. To enable TLS, use the OTEL_* variables in docs/operate/tracing.md.
distributed-tracing-address: localhost:4317
# Requests to sample per million, unless the client makes the sampling decision.
distributed-tracing-sampling-rate: 0
# Service name in traces. Use the same name on all members.
distributed-tracing-service-name: etcd
# Instance ID in traces. Defaults to the member ID.
distributed-tracing-instance-id: ""

# --- Tuning -----------------------------------------------------------------------------------------------------------
# Number of threads that serve clients. 0 means one per core, up to 4.
rpc-threads: 0
# Memory limit for all clients' requests, unread responses and watch queues. 0 means 25% of the memory available to the
# process. At the limit, reads wait and stalled connections are closed. This setting also determines the connection limit.
client-memory-bytes: 0
# How often to send progress notifications on idle watches. 0s means 10 minutes. Each compaction also sends one.
watch-progress-notify-interval: 0s
socket-options:
  # Let multiple processes listen on the same port.
  reuse-port: false
# Feature gates to enable or disable, such as "CompactHashCheck=true,InitialCorruptCheck=true".
feature-gates: ""

# --- Consistency checks -----------------------------------------------------------------------------------------------
# How often to compare data across members. A mismatch raises the CORRUPT alarm. 0s disables the check.
corrupt-check-time: 0s
# How often to compare compacted data, if the CompactHashCheck feature gate is enabled.
compact-hash-check-time: 1m0s
# How often to verify the checksums of all store and log files. 0s disables the check.
verify-files-interval: 24h0m0s
# If files are corrupt, stop the member and replace them with data from another member.
auto-repair: true

# --- Recovery and tests -----------------------------------------------------------------------------------------------
# Remove all other members and continue alone with this member's data. Use it only once, after a permanent loss of quorum.
force-new-cluster: false
# Vote even though log entries up to this index, and no further, were lost. The member logs the index while it waits.
# Acknowledged writes are lost if no running voter has them. A value applies to one loss only.
unsafe-accept-log-loss: 0
# Unsafe behaviors of etcd to bring back, such as keep-revision. docs/etcd/safe-defaults.md lists the names.
unsafe-allow: []
# Don't sync writes to disk. A crash can then lose acknowledged writes.
unsafe-no-fsync: false
# Let a newly added member start without a quorum confirming that its ID is unused. The member logs the ID while it waits.
# If any process has already run with this ID, acknowledged writes can be lost.
unsafe-unused-member-id: ""
