# Every setting of a member, with its default. Start a member with this file: quorate --config-file node.yaml
#
# The keys are those of etcd, so a file written for etcd works. An unknown key causes a warning, or an error if it looks like
# a security setting. A member that has a file ignores other flags and ETCD_* variables.
# Check a file without a start: quorate check --config-file node.yaml
#
# Durations are written as 300ms, 10s or 1h30m. A number without a unit counts nanoseconds, as in etcd.
# Sizes are written as 1048576, 8GiB, 8Gi or 1.5GB.

# --- Member -----------------------------------------------------------------------------------------------------------
# Name of this member, as in `initial-cluster`.
name: default
# Directory for all data. It is created if it is missing. Empty: <name>.etcd
data-dir: default.etcd
# Do not start if a setting causes a warning, such as an unknown or obsolete key.
strict-config: false

# URLs to listen on: http:// or https://, an IP address or localhost, and a port. Separate several URLs with commas.
# http://0.0.0.0:2379 means all addresses of the machine, with IPv4 and IPv6.
listen-client-urls: http://localhost:2379
listen-peer-urls: http://localhost:2380
# URLs that clients and other members are told to use. They must reach this member from other machines.
advertise-client-urls: http://localhost:2379
initial-advertise-peer-urls: http://localhost:2380

# --- Cluster ----------------------------------------------------------------------------------------------------------
# Peer URLs of all first members: n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380
# Empty: this member alone. All `initial-` settings are used only while the data directory is empty.
initial-cluster: ""
# `new` creates a cluster. `existing` joins one, after `quoratectl member add`.
initial-cluster-state: new
# A text that is unique to this cluster. Clusters with different tokens cannot mix by mistake.
initial-cluster-token: etcd-cluster

# Reject membership changes that could cost the quorum.
strict-reconfig-check: true
# Learners that the cluster can have at the same time. Each takes bandwidth from the leader.
max-learners: 1
# Automatic member replacement: members with an empty data directory join by themselves, and are promoted while the cluster
# has fewer voters than this. 0 switches it off. See docs/member-replacement.md.
target-voters: 0
# With target-voters, a learner takes the place of a voter that has not responded for this time.
replace-after: 5m
# After a migration from etcd 3.5 or 3.6, do not raise the cluster version. That etcd can then take over again.
# The store keeps its format too, so that an earlier Quorate can.
keep-cluster-version: false

# Milliseconds between heartbeats of the leader. Set it to about the round-trip time between members.
heartbeat-interval: 100
# Milliseconds without a heartbeat after which members elect a new leader. Set it to about ten heartbeats.
election-timeout: 1000
# A leader hands over to a healthy member with a higher priority, from 0 to 65535. Lower it on a small or distant member.
leader-priority: 100
# Let a leader hand over by itself if its disks are slow, or for a priority. With false it does so only if a disk hangs.
auto-handover: true
# Join the cluster as a learner that serves all requests. See docs/replicas.md.
replica: false
# Let a follower complete reads and writes after one round trip to the leader instead of two.
one-round-trip: true
# Check that an election can be won before starting it. A member that was disconnected then does not disturb the leader.
pre-vote: true
# After a start, wait for a leader for one heartbeat instead of a whole election timeout.
initial-election-tick-advance: true

# --- Discovery --------------------------------------------------------------------------------------------------------
# Three ways to find the first members without `initial-cluster`. Use only one of them.
#
# 1. DNS. The domain has SRV records for _etcd-server._tcp, or _etcd-server-ssl._tcp for TLS. With the name `x`, the
#    services are _etcd-server-x._tcp and _etcd-server-ssl-x._tcp.
discovery-srv: ""
discovery-srv-name: ""
# 2. A running cluster, of Quorate or etcd. Set the number of members there first:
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
# 3. A discovery URL. A Quorate cluster returns one for: curl 'http://MEMBER:2379/new?size=3'
discovery: ""

# --- TLS --------------------------------------------------------------------------------------------------------------
# All files are PEM. The member reads them again when they change, without a restart.

# For https:// URLs in `listen-client-urls`, `listen-client-http-urls` and `listen-metrics-urls`.
client-transport-security:
  cert-file: ""
  key-file: ""
  # CA certificates. Clients must then present a certificate that one of them signed.
  trusted-ca-file: ""
  # Require client certificates. Their common name is the user name if authentication is enabled and no token is sent.
  client-cert-auth: false
  # Accept only certificates with one of these common names, or valid for one of these host names. Set only one list.
  allowed-cn: []
  allowed-hostname: []
  # Revoked certificates (PEM or DER). Only serial numbers are checked.
  crl-file: ""
  # Use a self-signed certificate from <data-dir>/fixtures/client. It encrypts, but does not authenticate the server.
  auto-tls: false

# For https:// URLs in `listen-peer-urls`, and for connections to other members.
peer-transport-security:
  cert-file: ""
  key-file: ""
  # Certificate for outgoing connections. Empty: the certificate above.
  client-cert-file: ""
  client-key-file: ""
  # CA certificates. Members must then present a certificate that one of them signed.
  trusted-ca-file: ""
  client-cert-auth: false
  # Accept only members whose certificate has one of these common names, or is valid for one of these host names.
  allowed-cn: []
  allowed-hostname: []
  # Accept members that connect from an address that their certificate does not name.
  skip-client-san-verification: false
  crl-file: ""
  # Use a self-signed certificate from <data-dir>/fixtures/peer. It encrypts, but any machine can connect as a member.
  auto-tls: false

# Years for which self-signed certificates are valid.
self-signed-cert-validity: 1
# TLS1.2 or TLS1.3. An empty maximum means TLS1.3.
tls-min-version: TLS1.2
tls-max-version: ""
# Cipher suites for TLS 1.2, by their names in Go. Empty: all suites with forward secrecy and authenticated encryption.
cipher-suites: []

# --- Authentication ---------------------------------------------------------------------------------------------------
# `simple`, or JSON Web Tokens: jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m
auth-token: simple
# Seconds after which an unused simple token expires.
auth-token-ttl: 300
# Cost of hashing a password, from 4 to 31. Each step doubles the time.
bcrypt-cost: 10
# Passwords that are checked at the same time, each on one core. 0 stands for half the cores, from 2 to 16.
max-password-checks: 0
# Number of users whose verified password is remembered in memory, as a keyed hash. With 0, every login runs bcrypt.
password-cache-size: 10000

# --- Limits -----------------------------------------------------------------------------------------------------------
# Bytes of data above which writes are rejected. 0 means 2 GiB, a negative number means no limit.
quota-backend-bytes: 0
# Accept writes again once a tenth of the quota has been free for this time. 0s: only `quoratectl alarm disarm` does that, as
# in etcd.
quota-alarm-clear-delay: 1m
# Log a warning when the data reaches this percentage of the quota, with the prefixes that are written most. 0: never.
quota-warning-percent: 80
# Quotas for the keys under a prefix, and for all keys that a user can write: [/apps/=2GiB, /apps/=1000keys], [alice=2GiB].
# History has its own limit. Set the same quotas on all members, because each checks the writes that it receives.
quota-prefixes: []
quota-users: []
# Bytes of the largest write request.
max-request-bytes: 1572864
# Operations in one transaction.
max-txn-ops: 128
# Keys that all ranges, deletes and comparisons of one transaction may visit. A transaction can always visit every key
# once, even if there are more.
max-txn-keys: 1000000
# Time without a leader after which the member sends clients to other members, if they are known to cope.
# Empty means three times `election-timeout`. With 0, all requests wait as in etcd, also at a member that lags.
leader-loss-timeout: ""
# Send all clients away then, including Python and JSON clients, as version 0.2 did. They must handle the errors themselves.
leader-loss-all-clients: false
# Concurrent calls per connection. This default means 10000.
max-concurrent-streams: 4294967295
# Ping clients that are silent for the interval, and disconnect those that do not answer within the timeout.
grpc-keepalive-interval: 2h
grpc-keepalive-timeout: 20s
# Disconnect clients that ping more often than this. 0s means 5 minutes, as in etcd.
grpc-keepalive-min-time: 5s

# Limits per client: for each user, otherwise each client certificate, otherwise each address. 0 means no limit. Rejected
# requests can be repeated. See docs/limits.md.
limits:
  requests-per-second: 0
  # Requests that may come at once after a pause. 0 means those of one second.
  burst: 0
  # Requests and responses together.
  bytes-per-second: 0
  # Open watches.
  watches: 0
  # Other limits for some clients, by name: {kube-apiserver: {requests-per-second: 0, watches: 10000}}
  users: {}
  certificates: {}
  addresses: {}

# --- Audit log --------------------------------------------------------------------------------------------------------
# Who requested what, as JSON lines. See docs/audit.md.
audit:
  # File name, stdout, or otlp://HOST:PORT of an OpenTelemetry collector. Empty: no audit log.
  output: ""
  # Begin a new file at this size, and keep this number of old files.
  max-file-megabytes: 100
  max-files: 10
  # The first rule that matches a request decides. Each can have `users`, `prefixes` of keys, and types of `requests`.
  rules:
    - level: metadata
      requests: [write, login, permissions, maintenance]

# --- Compaction -------------------------------------------------------------------------------------------------------
# History to keep. In mode `periodic` a time (a number without a unit counts hours), in mode `revision` a number of
# revisions. 0 keeps all history until a client compacts it.
auto-compaction-mode: periodic
auto-compaction-retention: "0"
# Revisions to delete before each pause, and the length of the pause. 0 means 1000 revisions and 10 ms. A step grows
# with the writes since the last one, up to 16 times.
compaction-batch-limit: 0
compaction-sleep-interval: 0s
# Defragment after the start if that can free this many megabytes. 0: never.
bootstrap-defrag-threshold-megabytes: 0

# --- Storage ----------------------------------------------------------------------------------------------------------
# These two settings are Quorate's own.
storage:
  # rocksdb, fjall (written in Rust), or memory, which loses all data when the process ends.
  backend: rocksdb
  # Limit in bytes of the memory for caches and unflushed writes together. RocksDB takes only what the data needs.
  # 0: a quarter of the memory of the machine or container, or less if that is below 384 MiB. For fjall, at most 96 MiB.
  memory-bytes: 0
# Directory for the Raft log. Put it on a disk of its own if other writes slow it down. Empty: <data-dir>/member/wal
wal-dir: ""
# The member releases old Raft log entries each time this many entries have been applied.
snapshot-count: 10000
# Log entries to keep for slow or absent members. A member that is further behind gets a snapshot. While the disk has
# room, a voter keeps older entries too, up to a third of the data size. A value above 5000 is honoured beyond that size,
# and a value below 5000 turns the extra log off.
snapshot-catchup-entries: 5000

# --- Continuous backup ------------------------------------------------------------------------------------------------
# One member uploads every write within about a second. `quorateutl restore` brings back any point in time.
backup:
  # A directory that exists, such as a network file system, or s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH.
  # Credentials come from the environment: see docs/backup.md. Empty: no continuous backup. Set it on all members.
  destination: ""
  # Time between uploads of new writes. Each upload is a request, which costs money in cloud storage.
  interval: 1s
  # Time between base snapshots. A restore replays the writes since the last one.
  snapshot-interval: 6h
  # Every point of this time can be restored. Older objects are deleted.
  retention: 168h
  # File with 64 hexadecimal digits, from: openssl rand -hex 32
  encryption-key-file: ""
  # If all initial members start with empty data directories, they restore the newest state of the backup.
  restore-on-start: false

# --- Logging ----------------------------------------------------------------------------------------------------------
# debug, info, warn or error.
log-level: info
# json, or console for people.
log-format: json
# stderr, stdout or file names. `default` is stderr.
log-outputs: [default]
# Rename a full log file to NAME-TIME.log: sizes in megabytes, ages in days. 0 means no limit, but 100 for maxsize.
enable-log-rotation: false
log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'
# Log a warning if applying a request, or a whole request, takes longer.
warning-apply-duration: 100ms
warning-unary-request-duration: 300ms

# --- Monitoring and HTTP ----------------------------------------------------------------------------------------------
# Additional addresses for /metrics, /health, /livez and /readyz. The client URLs serve them too.
listen-metrics-urls: ""
# `extensive` adds histograms of request durations.
metrics: basic
# Separate addresses for HTTP. `listen-client-urls` then serves only gRPC.
listen-client-http-urls: ""
# Serve the JSON API under /v3/.
enable-grpc-gateway: true
# Web origins whose pages can call the JSON API from a browser, such as https://ui.example.com. "*" means all. By default,
# only pages from this server's own address can.
cors: ""
# Host names that HTTP requests without TLS can use. A list protects against DNS rebinding. "*" means all.
host-whitelist: "*"
# Serve discovery URLs, through which the members of a new cluster can find each other. With authentication,
# they need a user who may write to /_etcd/registry/.
enable-discovery-service: true
# Serve the console: search, history and decoded values for web pages and quoratectl.
enable-console: true
# A FileDescriptorSet with the types of Kubernetes objects. Without it, the console shows numbers for the fields that it
# does not know.
console-descriptors: ""

# --- Tracing ----------------------------------------------------------------------------------------------------------
# Send spans of requests to an OpenTelemetry collector.
enable-distributed-tracing: false
# Host and port of the collector, which must accept OTLP over gRPC. OTEL_* variables turn TLS on: see docs/tracing.md.
distributed-tracing-address: localhost:4317
# Requests to trace, per million. Requests whose clients decide themselves are not affected.
distributed-tracing-sampling-rate: 0
# The same for all members.
distributed-tracing-service-name: etcd
# Name of this member in traces. The default is its ID.
distributed-tracing-instance-id: ""

# --- Tuning -----------------------------------------------------------------------------------------------------------
# Threads that serve clients. 0 means one per processor, at most 4.
rpc-threads: 0
# Memory for the requests, unread responses and watch queues of all clients, in bytes. 0 means a quarter of what the process
# may use. When it is used up, reads wait and connections without progress are closed. It also sets the connection limit.
client-memory-bytes: 0
# Time between progress notifications on idle watches. 0s means 10 minutes. Each compaction sends one too.
watch-progress-notify-interval: 0s
socket-options:
  # Let several processes listen on the same port.
  reuse-port: false
# etcd's feature gates: "CompactHashCheck=true,LeaseCheckpoint=true"
feature-gates: ""

# --- Consistency checks -----------------------------------------------------------------------------------------------
# Time between comparisons of all members' data. A difference raises the alarm CORRUPT. 0s: never.
corrupt-check-time: 0s
# Time between comparisons of compacted data, with the feature gate CompactHashCheck.
compact-hash-check-time: 1m0s
# Time between two passes that compare the checksums of all files of the store and the log. 0s: never.
verify-files-interval: 24h0m0s
# Stop a member with corrupt files, and replace them with the data of another member.
auto-repair: true

# --- Recovery and tests -----------------------------------------------------------------------------------------------
# Remove all other members and continue alone with the data of this one. Use it once, after losing the quorum for good.
force-new-cluster: false
# Vote although the log has lost its entries up to this index, which the waiting member logs. Acknowledged writes are
# lost if only absent members have them. A loss beyond this index is not accepted.
unsafe-accept-log-loss: 0
# Do not sync writes to disk. A crash can then lose acknowledged writes.
unsafe-no-fsync: false
# Let an added member start although no quorum can confirm that its ID is unused. If a process has run with this ID,
# acknowledged writes can be lost. The member logs the ID while it waits.
unsafe-unused-member-id: ""
