//! The table of flags, most important first. Names, defaults and file keys are etcd's (etcd server/embed/config.go), so
//! that a unit file written for etcd starts Quorate; groups and descriptions are ours.

use storage_engines::{BUILT_IN_NAMES, DEFAULT_NAME};

flags! {
    pub struct Values;

    "Member" {
        "name" Text, "NAME", "default" => Full,
            "Member name, as used in --initial-cluster";
        "data-dir" Text, "DIR", "" => Full,
            "Data directory, created if it is missing [NAME.etcd]";
        "listen-client-urls" List, "URLS", "http://localhost:2379" => Full,
            "URLs to listen on for clients";
        "advertise-client-urls" List, "URLS", "http://localhost:2379" => Full,
            "URLs to advertise to clients";
        "listen-peer-urls" List, "URLS", "http://localhost:2380" => Full,
            "URLs to listen on for peers";
        "initial-advertise-peer-urls" List, "URLS", "http://localhost:2380" => Full,
            "URLs to advertise to peers";
        "config-file" Text, "FILE", "" at "" => Full,
            "Read settings from this YAML file instead of flags";
        "strict-config" Bool, "", "false" => Full,
            "Treat configuration warnings as errors";
        "version" Bool, "", "false" at "" => Full,
            "Print the version and exit";
    }

    "Cluster (--initial-cluster* flags are used only while the data directory is empty)" {
        "initial-cluster" Text, "NAME=URL,...", "" => Full,
            "Names and peer URLs of all initial members [this member only]";
        "initial-cluster-state" Word(&["new", "existing"]), "", "new" => Full,
            "Whether to create a cluster or join one after `quoratectl member add`";
        "initial-cluster-token" Text, "TEXT", "etcd-cluster" => Full,
            "Unique token that keeps separate clusters from mixing by accident";
        "strict-reconfig-check" Bool, "", "true" => Full,
            "Reject membership changes that could cause a loss of quorum";
        "max-learners" Signed, "N", "1" => Full,
            "Maximum number of learners in the cluster";
        "replica" Bool, "", "false" => Full,
            "Join as a replica: a non-voting member that serves the full API";
        "target-voters" Unsigned, "N", "0" => Full,
            "Replace lost members automatically to maintain this many voters (0 disables)";
        "replace-after" Duration, "TIME", "5m" => Full,
            "With --target-voters, how long a voter can be unreachable before it is replaced";
        "keep-cluster-version" Bool, "", "false" => Full,
            "Keep the current cluster version, so that you can roll back to etcd";
        "heartbeat-interval" Unsigned, "MS", "100" => Full,
            "Interval between leader heartbeats, in milliseconds";
        "election-timeout" Unsigned, "MS", "1000" => Full,
            "How long to wait for a heartbeat before starting an election, in milliseconds";
        "leader-priority" Unsigned, "N", "100" => Full,
            "Leadership moves to the healthy member with the highest priority, from 0 to 65535";
        "auto-handover" Bool, "", "true" => Full,
            "Transfer leadership automatically to a member with a faster disk or a higher priority";
        "one-round-trip" Bool, "", "true" => Full,
            "Let followers complete requests in one round trip to the leader instead of two";
        "pre-vote" Bool, "", "true" => Full,
            "Check that an election can be won before starting it";
        "initial-election-tick-advance" Bool, "", "true" => Full,
            "Shorten the first election timeout after startup";
    }

    "Discovery (use these flags instead of --initial-cluster)" {
        "discovery-srv" Text, "DOMAIN", "" => Full,
            "Domain whose DNS SRV records list the initial members";
        "discovery-srv-name" Text, "TEXT", "" => Full,
            "Suffix for the SRV service name, as in _etcd-server-TEXT._tcp";
        "discovery-token" Text, "TOKEN", "" at "discovery-config.token" => Full,
            "Token under which the initial members register in a separate discovery cluster";
        "discovery-endpoints" List, "URLS", "" at "discovery-config.client.endpoints" => Full,
            "Client URLs of the discovery cluster";
        "discovery-user" Text, "USER[:PASSWORD]", "" at "discovery-config.client.auth.username" => Full,
            "User name for the discovery cluster";
        "discovery-password" Text, "PASSWORD", "" at "discovery-config.client.auth.password" => Full,
            "Password, unless it is included in --discovery-user";
        "discovery-cacert" Text, "FILE", "" at "discovery-config.client.secure.cacert" => Full,
            "CA certificates for verifying the discovery cluster";
        "discovery-cert" Text, "FILE", "" at "discovery-config.client.secure.cert" => Full,
            "Client certificate for the discovery cluster";
        "discovery-key" Text, "FILE", "" at "discovery-config.client.secure.key" => Full,
            "Private key for --discovery-cert";
        "discovery-insecure-transport" Bool, "", "true" at "discovery-config.client.secure.insecure-transport" => Full,
            "Connect without TLS unless certificates are configured";
        "discovery-insecure-skip-tls-verify" Bool, "", "false" at "discovery-config.client.secure.insecure-skip-tls-verify" => Full,
            "Accept any server certificate (for testing only)";
        "discovery-dial-timeout" Duration, "TIME", "2s" at "discovery-config.client.dial-timeout" => Full,
            "Connection timeout";
        "discovery-request-timeout" Duration, "TIME", "5s" at "discovery-config.client.request-timeout" => Full,
            "Request timeout";
        "discovery-keepalive-time" Duration, "TIME", "2s" at "discovery-config.client.keepalive-time" => Full,
            "Interval between keepalive pings";
        "discovery-keepalive-timeout" Duration, "TIME", "6s" at "discovery-config.client.keepalive-timeout" => Full,
            "How long to wait for a keepalive response";
        "discovery" Text, "URL", "" => Full,
            "Discovery URL for finding the initial members, as in etcd 3.6";
        "discovery-proxy" Text, "URL", "" => Missing, "";
        "discovery-fallback" Word(&["exit", "proxy"]), "", "exit" at "" => NoEffect, "";
    }

    "TLS for clients (files are in PEM format and are reloaded when they change)" {
        "cert-file" Text, "FILE", "" at "client-transport-security.cert-file" => Full,
            "Server certificate, required for HTTPS client URLs";
        "key-file" Text, "FILE", "" at "client-transport-security.key-file" => Full,
            "Private key for --cert-file";
        "trusted-ca-file" Text, "FILE", "" at "client-transport-security.trusted-ca-file" => Full,
            "Require client certificates signed by one of these CAs";
        "client-cert-auth" Bool, "", "false" at "client-transport-security.client-cert-auth" => Full,
            "Require client certificates, and use the common name as the user name";
        "client-cert-allowed-cn" List, "NAMES", "" at "client-transport-security.allowed-cn" => Full,
            "Accept only certificates with these common names";
        "client-cert-allowed-hostname" List, "NAMES", "" at "client-transport-security.allowed-hostname" => Full,
            "Accept only certificates for these host names";
        "client-crl-file" Text, "FILE", "" at "client-transport-security.crl-file" => Full,
            "Revocation list for client certificates (PEM or DER)";
        "auto-tls" Bool, "", "false" at "client-transport-security.auto-tls" => Full,
            "Use a self-signed certificate, which encrypts traffic but doesn't authenticate the server";
        "client-cert-file" Text, "FILE", "" at "client-transport-security.client-cert-file" => Full,
            "Certificate with which a replica adds itself to the cluster";
        "client-key-file" Text, "FILE", "" at "client-transport-security.client-key-file" => Full,
            "Private key for --client-cert-file";
    }

    "TLS for peers" {
        "peer-cert-file" Text, "FILE", "" at "peer-transport-security.cert-file" => Full,
            "Peer certificate, required for HTTPS peer URLs";
        "peer-key-file" Text, "FILE", "" at "peer-transport-security.key-file" => Full,
            "Private key for --peer-cert-file";
        "peer-trusted-ca-file" Text, "FILE", "" at "peer-transport-security.trusted-ca-file" => Full,
            "Require peer certificates signed by one of these CAs";
        "peer-client-cert-auth" Bool, "", "false" at "peer-transport-security.client-cert-auth" => Full,
            "Require certificates on incoming peer connections";
        "peer-client-cert-file" Text, "FILE", "" at "peer-transport-security.client-cert-file" => Full,
            "Certificate for outgoing connections [--peer-cert-file]";
        "peer-client-key-file" Text, "FILE", "" at "peer-transport-security.client-key-file" => Full,
            "Private key for --peer-client-cert-file";
        "peer-cert-allowed-cn" List, "NAMES", "" at "peer-transport-security.allowed-cn" => Full,
            "Accept only certificates with these common names";
        "peer-cert-allowed-hostname" List, "NAMES", "" at "peer-transport-security.allowed-hostname" => Full,
            "Accept only certificates for these host names";
        "peer-skip-client-san-verification" Bool, "", "false" at "peer-transport-security.skip-client-san-verification" => Full,
            "Don't check a peer's address against its certificate";
        "peer-crl-file" Text, "FILE", "" at "peer-transport-security.crl-file" => Full,
            "Revocation list for peer certificates (PEM or DER)";
        "peer-auto-tls" Bool, "", "false" at "peer-transport-security.auto-tls" => Full,
            "Use a self-signed certificate, which encrypts traffic but lets anyone connect as a peer";
    }

    "TLS for clients and peers" {
        "tls-min-version" Text, "VERSION", "TLS1.2" => Full,
            "Minimum TLS version: TLS1.2 or TLS1.3";
        "tls-max-version" Text, "VERSION", "" => Full,
            "Maximum TLS version [TLS1.3]";
        "cipher-suites" List, "NAMES", "" => Full,
            "Allowed TLS 1.2 cipher suites, using Go's names [all secure suites]";
        "self-signed-cert-validity" Unsigned, "YEARS", "1" => Full,
            "Lifetime of self-signed certificates";
    }

    "Authentication" {
        "auth-token" Text, "TYPE", "simple" => Full,
            "Token type: `simple`, or jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256";
        "auth-token-ttl" Unsigned, "SECONDS", "300" => Full,
            "Idle time before a simple token expires";
        "bcrypt-cost" Unsigned, "N", "10" => Full,
            "Password hashing cost, from 4 to 31. Each step doubles the time";
        "max-password-checks" Unsigned, "N", "0" => Full,
            "Maximum number of concurrent password checks [half the cores, from 2 to 16]";
        "password-cache-size" Unsigned, "N", "10000" => Full,
            "Number of users whose verified passwords are cached as keyed hashes (0 disables)";
    }

    "Logging" {
        "log-level" Word(&["debug", "info", "warn", "error", "dpanic", "panic", "fatal"]), "LEVEL", "info" => Full,
            "Minimum level to log: debug, info, warn or error";
        "log-format" Word(&["json", "console"]), "", "json" => Full,
            "Whether to log JSON lines or human-readable text";
        "log-outputs" List, "OUTPUTS", "default" => Full,
            "Where to write logs: stderr, stdout or file paths [stderr]";
        "enable-log-rotation" Bool, "", "false" => Full,
            "Rotate the file in --log-outputs";
        "log-rotation-config-json" Text, "JSON", r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"# => Full,
            "Rotation options: `maxsize` (MB), `maxage` (days), `maxbackups`, `localtime` and `compress` [100 MB, keep all files]";
        "warning-apply-duration" Duration, "TIME", "100ms" => Full,
            "Warn about requests that take longer than this to apply";
        "warning-unary-request-duration" Duration, "TIME", "300ms" => Full,
            "Warn about requests that take longer than this in total";
        "logger" Word(&["zap"]), "", "zap" => NoEffect, "";
    }

    "Monitoring and HTTP" {
        "listen-metrics-urls" List, "URLS", "" => Full,
            "Additional URLs that serve /metrics, /health, /livez and /readyz";
        "metrics" Word(&["basic", "extensive"]), "", "basic" => Full,
            "Level of detail. `extensive` adds request latency histograms";
        "metrics-service-prefixes" List, "PREFIXES", "" => Full,
            "Count the instances of the services under these key prefixes. Their names appear in /metrics, which needs no login";
        "listen-client-http-urls" List, "URLS", "" => Full,
            "Separate URLs for HTTP. If set, the client URLs serve only gRPC";
        "enable-grpc-gateway" Bool, "", "true" => Full,
            "Serve the JSON API under /v3/";
        "cors" List, "ORIGINS", "" => Full,
            "Origins allowed to call the JSON API from a browser, or * for any [same origin only]";
        "host-whitelist" List, "HOSTS", "*" => Full,
            "Host names allowed in plain HTTP requests, to prevent DNS rebinding";
        "enable-discovery-service" Bool, "", "true" => Full,
            "Serve discovery URLs for bootstrapping other clusters";
        "enable-console" Bool, "", "true" => Full,
            "Serve the web console and its API, including key search and history";
        "console-descriptors" Text, "FILE", "" => Full,
            "Protobuf FileDescriptorSet that the console uses to decode Kubernetes objects";
    }

    "Tracing" {
        "enable-distributed-tracing" Bool, "", "false" => Full,
            "Send request traces to an OpenTelemetry collector";
        "distributed-tracing-address" Text, "HOST:PORT", "localhost:4317" => Full,
            "Address of the collector, which must accept OTLP over gRPC";
        "distributed-tracing-sampling-rate" Signed, "N", "0" => Full,
            "Requests to sample per million, unless the client makes the sampling decision";
        "distributed-tracing-service-name" Text, "NAME", "etcd" => Full,
            "Service name in traces. Use the same name on all members";
        "distributed-tracing-instance-id" Text, "ID", "" => Full,
            "Instance ID in traces [member ID]";
    }

    "Limits" {
        "quota-backend-bytes" Signed, "BYTES", "0" => Full,
            "Reject writes when the store exceeds this size (-1 for no limit) [2 GiB]";
        "quota-alarm-clear-delay" Duration, "TIME", "1m0s" => Full,
            "Clear the NOSPACE alarm once 10% of the quota has been free for this long (0s disables)";
        "quota-warning-percent" Unsigned, "N", "80" => Full,
            "Warn when the store reaches this percentage of the quota (0 disables)";
        "quota-prefixes" List, "PREFIX=LIMIT,...", "" => Full,
            "Per-prefix quotas, such as /apps/=2GiB,/apps/=1000keys";
        "quota-users" List, "USER=LIMIT,...", "" => Full,
            "Per-user quotas, such as alice=2GiB. Each covers all keys that the user can write";
        "max-request-bytes" Unsigned, "BYTES", "1572864" => Full,
            "Maximum size of a write request [1.5 MiB]";
        "max-txn-ops" Unsigned, "N", "128" => Full,
            "Maximum number of operations in a transaction";
        "max-txn-keys" Unsigned, "N", "1000000" => Full,
            "Maximum number of keys that a transaction can scan. One full scan is always allowed";
        "leader-loss-timeout" Text, "TIME", "" => Full,
            "After this long without a leader, disconnect clients that fail over automatically (0 disables) [3 election timeouts]";
        "leader-loss-all-clients" Bool, "", "false" => Full,
            "Disconnect all clients after --leader-loss-timeout, even those that don't fail over";
        "max-concurrent-streams" Unsigned, "N", "4294967295" => Full,
            "Maximum number of concurrent calls per connection [10000]";
        "grpc-keepalive-interval" Duration, "TIME", "2h" => Full,
            "Ping clients that have been idle for this long (0s disables)";
        "grpc-keepalive-timeout" Duration, "TIME", "20s" => Full,
            "Disconnect clients that don't answer a ping within this time";
        "grpc-keepalive-min-time" Duration, "TIME", "5s" => Full,
            "Disconnect clients that ping more often than this";
    }

    "Per-client limits (0 means no limit, and a configuration file can override them by client)" {
        "limits-requests-per-second" Unsigned, "N", "0" at "limits.requests-per-second" => Full,
            "Request rate limit. Rejected requests are safe to retry";
        "limits-burst" Unsigned, "N", "0" at "limits.burst" => Full,
            "Number of requests allowed in a burst [one second's worth]";
        "limits-bytes-per-second" Unsigned, "BYTES", "0" at "limits.bytes-per-second" => Full,
            "Bandwidth limit for requests and responses combined";
        "limits-watches" Unsigned, "N", "0" at "limits.watches" => Full,
            "Maximum number of open watches";
    }

    "Audit log (audit rules can only be set in a configuration file)" {
        "audit-output" Text, "FILE", "" at "audit.output" => Full,
            "Where to write audit records: a file, stdout or otlp://HOST:PORT [disabled]";
        "audit-max-file-megabytes" Unsigned, "MB", "100" at "audit.max-file-megabytes" => Full,
            "Rotate the file when it reaches this size";
        "audit-max-files" Unsigned, "N", "10" at "audit.max-files" => Full,
            "Number of rotated files to keep (0 keeps all)";
    }

    "Compaction" {
        "auto-compaction-retention" Text, "VALUE", "0" => Full,
            "How much history to keep: a duration such as 30m, 7d or 8 (hours), or a number of revisions [keep everything]";
        "auto-compaction-mode" Word(&["periodic", "revision"]), "", "periodic" => Full,
            "Whether the retention is a duration or a number of revisions";
        "compact-when-full" Bool, "", "false" => Full,
            "Discard the oldest history when the store is nearly full, so that only current data can exceed the quota";
        "compaction-batch-limit" Signed, "N", "0" => Full,
            "Revisions to delete per batch. Batches grow up to 16 times larger under write load [1000]";
        "compaction-sleep-interval" Duration, "TIME", "0s" => Full,
            "Pause between batches [10ms]";
        "bootstrap-defrag-threshold-megabytes" Unsigned, "MB", "0" => Full,
            "Defragment at startup if that would free at least this much space [disabled]";
    }

    "Continuous backup" {
        "backup-destination" Text, "DIR|URL", "" at "backup.destination" => Full,
            "Directory to back up to, or an s3://, gs:// or az:// URL [disabled]";
        "backup-interval" Duration, "TIME", "1s" at "backup.interval" => Full,
            "How often to upload new writes";
        "backup-snapshot-interval" Duration, "TIME", "6h" at "backup.snapshot-interval" => Full,
            "How often to upload a base snapshot";
        "backup-retention" Duration, "TIME", "168h" at "backup.retention" => Full,
            "How far back you can restore. Older objects are deleted";
        "backup-encryption-key-file" Text, "FILE", "" at "backup.encryption-key-file" => Full,
            "Encrypt the backup with this key. Generate one with `openssl rand -hex 32`";
        "backup-restore-on-start" Bool, "", "false" at "backup.restore-on-start" => Full,
            "Restore the latest backup if all initial members start without data";
    }

    "Storage and tuning" {
        "storage-memory-bytes" Unsigned, "BYTES", "0" at "storage.memory-bytes" => Full,
            "Memory limit for caches and unflushed writes [up to 25% of memory]";
        "storage-backend" Word(BUILT_IN_NAMES), "", DEFAULT_NAME at "storage.backend" => Full,
            "Storage engine. `memory` loses all data when the process exits";
        "wal-dir" Text, "DIR", "" => Full,
            "Directory for the Raft log [DATA-DIR/member/wal]";
        "rpc-threads" Unsigned, "N", "0" => Full,
            "Number of threads that serve clients [one per core, up to 4]";
        "client-memory-bytes" Unsigned, "BYTES", "0" => Full,
            "Memory limit for requests, unread responses and watch queues [25% of memory]";
        "snapshot-count" Unsigned, "N", "10000" => Full,
            "Number of entries to apply between Raft log truncations";
        "snapshot-catchup-entries" Unsigned, "N", "5000" => Full,
            "Log entries to keep for lagging members. At 5000 or above, voters also keep older entries while the disk has room";
        "watch-progress-notify-interval" Duration, "TIME", "0s" => Full,
            "How often to send progress notifications on idle watches [10m]";
        "socket-reuse-port" Bool, "", "false" at "socket-options.reuse-port" => Full,
            "Let multiple processes listen on the same port";
        "feature-gates" Text, "GATE=BOOL,...", "" => Full,
            "Feature gates to enable or disable, such as CompactHashCheck=true";
    }

    "Consistency checks and recovery" {
        "corrupt-check-time" Duration, "TIME", "0s" => Full,
            "How often to compare data across members [disabled]";
        "compact-hash-check-time" Duration, "TIME", "1m0s" => Full,
            "How often to compare compacted data, if the CompactHashCheck feature gate is enabled";
        "verify-files-interval" Duration, "TIME", "24h0m0s" => Full,
            "How often to verify the checksums of all store and log files (0s disables)";
        "auto-repair" Bool, "", "true" => Full,
            "Replace corrupt files with data from another member";
        "force-new-cluster" Bool, "", "false" => Full,
            "Remove all other members and continue alone. Use only after a permanent loss of quorum";
        "unsafe-accept-log-loss" Unsigned, "INDEX", "0" => Full,
            "Vote even though log entries up to INDEX were lost. Can lose acknowledged writes";
        "unsafe-allow" List, "NAMES", "" => Full,
            "Unsafe behaviors of etcd to bring back, such as keep-revision. QUORATE_UNSAFE_ALLOW adds to them";
        "unsafe-no-fsync" Bool, "", "false" => Full,
            "Don't sync writes to disk, so a crash can lose data (for testing only)";
        "unsafe-unused-member-id" Text, "ID", "" => Full,
            "Join without a quorum confirming that this ID is unused. Can lose acknowledged writes";
    }

    "Other etcd flags" {
        "max-snapshots" Unsigned, "N", "5" => NoEffect, "";
        "max-wals" Unsigned, "N", "5" => NoEffect, "";
        "memory-mlock" Bool, "", "false" => NoEffect, "";
        "backend-bbolt-freelist-type" Text, "TYPE", "" => NoEffect, "";
        "backend-batch-interval" Duration, "TIME", "0s" => NoEffect, "";
        "backend-batch-limit" Signed, "N", "0" => NoEffect, "";
        "socket-reuse-address" Bool, "", "false" at "socket-options.reuse-address" => NoEffect, "";
        "raft-read-timeout" Duration, "TIME", "5s" at "" => NoEffect, "";
        "raft-write-timeout" Duration, "TIME", "5s" at "" => NoEffect, "";
        "v2-deprecation" Word(&["write-only", "write-only-skip-check", "write-only-drop-data", "gone"]), "", "write-only" => NoEffect, "";
        "downgrade-check-time" Duration, "TIME", "5s" => NoEffect, "";
        "enable-pprof" Bool, "", "false" => NoEffect, "";
    }
}
