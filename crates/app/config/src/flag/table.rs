//! The table of flags, most important first. Names, defaults and file keys are etcd's (etcd server/embed/config.go), so
//! that a unit file written for etcd starts Quorate; groups and descriptions are ours.

flags! {
    "Member" {
        "name" Text, "NAME", "default" => Full,
            "Name of this member, also in --initial-cluster";
        "data-dir" Text, "DIR", "" => Full,
            "Directory for all data; created if missing [NAME.etcd]";
        "listen-client-urls" List, "URLS", "http://localhost:2379" => Full,
            "URLs to listen on for clients";
        "advertise-client-urls" List, "URLS", "http://localhost:2379" => Full,
            "URLs that clients should use";
        "listen-peer-urls" List, "URLS", "http://localhost:2380" => Full,
            "URLs to listen on for members";
        "initial-advertise-peer-urls" List, "URLS", "http://localhost:2380" => Full,
            "URLs that members should use";
        "config-file" Text, "FILE", "" at "" => Full,
            "Read settings from this YAML file instead of flags";
        "strict-config" Bool, "", "false" => Full,
            "Do not start if a setting causes a warning";
        "version" Bool, "", "false" at "" => Full,
            "Print the version and exit";
    }

    "Cluster (--initial-* flags are used only while the data directory is empty)" {
        "initial-cluster" Text, "NAME=URL,...", "" => Full,
            "Peer URLs of all first members [only this one]";
        "initial-cluster-state" Word(&["new", "existing"]), "", "new" => Full,
            "Create a cluster, or join one after `member add`";
        "initial-cluster-token" Text, "TEXT", "etcd-cluster" => Full,
            "Text that keeps two clusters apart";
        "strict-reconfig-check" Bool, "", "true" => Full,
            "Reject member changes that risk the quorum";
        "max-learners" Signed, "N", "1" => Full,
            "Most learners at the same time";
        "replica" Bool, "", "false" => Full,
            "Join as a learner that serves all requests";
        "target-voters" Unsigned, "N", "0" => Full,
            "Replace lost members to keep N voters; 0: never";
        "replace-after" Duration, "TIME", "5m" => Full,
            "Replace a member that is absent this long";
        "keep-cluster-version" Bool, "", "false" => Full,
            "Do not raise it, so that an older etcd can return";
        "heartbeat-interval" Unsigned, "MS", "100" => Full,
            "Milliseconds between the leader's heartbeats";
        "election-timeout" Unsigned, "MS", "1000" => Full,
            "Milliseconds without heartbeats before an election";
        "leader-priority" Unsigned, "N", "100" => Full,
            "Hand leadership to a member with a higher number";
        "auto-handover" Bool, "", "true" => Full,
            "Let a leader hand over to a faster or preferred member";
        "one-round-trip" Bool, "", "true" => Full,
            "Save a round trip for requests at followers";
        "pre-vote" Bool, "", "true" => Full,
            "Start an election only if it can be won";
        "initial-election-tick-advance" Bool, "", "true" => Full,
            "Wait less for the first election after a start";
    }

    "Discovery (instead of --initial-cluster)" {
        "discovery-srv" Text, "DOMAIN", "" => Full,
            "Find the members in DNS SRV records of this domain";
        "discovery-srv-name" Text, "TEXT", "" => Full,
            "Suffix of the service: _etcd-server-TEXT._tcp";
        "discovery-token" Text, "TOKEN", "" at "discovery-config.token" => Full,
            "Find the members through another, running cluster";
        "discovery-endpoints" List, "URLS", "" at "discovery-config.client.endpoints" => Full,
            "Client URLs of that cluster";
        "discovery-user" Text, "USER[:PASSWORD]", "" at "discovery-config.client.auth.username" => Full,
            "User name there";
        "discovery-password" Text, "PASSWORD", "" at "discovery-config.client.auth.password" => Full,
            "Password there, if not in --discovery-user";
        "discovery-cacert" Text, "FILE", "" at "discovery-config.client.secure.cacert" => Full,
            "CA certificates that sign its certificate";
        "discovery-cert" Text, "FILE", "" at "discovery-config.client.secure.cert" => Full,
            "Client certificate to present to it";
        "discovery-key" Text, "FILE", "" at "discovery-config.client.secure.key" => Full,
            "Key of --discovery-cert";
        "discovery-insecure-transport" Bool, "", "true" at "discovery-config.client.secure.insecure-transport" => Full,
            "No TLS, unless certificates are given";
        "discovery-insecure-skip-tls-verify" Bool, "", "false" at "discovery-config.client.secure.insecure-skip-tls-verify" => Full,
            "Do not verify its certificate; for tests only";
        "discovery-dial-timeout" Duration, "TIME", "2s" at "discovery-config.client.dial-timeout" => Full,
            "Time limit for connecting";
        "discovery-request-timeout" Duration, "TIME", "5s" at "discovery-config.client.request-timeout" => Full,
            "Time limit for a request";
        "discovery-keepalive-time" Duration, "TIME", "2s" at "discovery-config.client.keepalive-time" => Full,
            "Time between pings";
        "discovery-keepalive-timeout" Duration, "TIME", "6s" at "discovery-config.client.keepalive-timeout" => Full,
            "Time limit for the response to a ping";
        "discovery" Text, "URL", "" => Full,
            "Find the members through a discovery URL (etcd 3.6)";
        "discovery-proxy" Text, "URL", "" => Missing, "";
        "discovery-fallback" Word(&["exit", "proxy"]), "", "exit" at "" => NoEffect, "";
    }

    "TLS for clients (files are PEM, and are read again when they change)" {
        "cert-file" Text, "FILE", "" at "client-transport-security.cert-file" => Full,
            "Server certificate; required for https:// URLs";
        "key-file" Text, "FILE", "" at "client-transport-security.key-file" => Full,
            "Key of --cert-file";
        "trusted-ca-file" Text, "FILE", "" at "client-transport-security.trusted-ca-file" => Full,
            "CA certificates that must have signed a client's";
        "client-cert-auth" Bool, "", "false" at "client-transport-security.client-cert-auth" => Full,
            "Require client certificates; common name is the user";
        "client-cert-allowed-cn" List, "NAMES", "" at "client-transport-security.allowed-cn" => Full,
            "Accept only certificates with these common names";
        "client-cert-allowed-hostname" List, "NAMES", "" at "client-transport-security.allowed-hostname" => Full,
            "Accept only certificates for these host names";
        "client-crl-file" Text, "FILE", "" at "client-transport-security.crl-file" => Full,
            "Revoked client certificates (CRL in PEM or DER)";
        "auto-tls" Bool, "", "false" at "client-transport-security.auto-tls" => Full,
            "Self-signed certificate: encrypts, proves no identity";
        "client-cert-file" Text, "FILE", "" at "client-transport-security.client-cert-file" => NoEffect, "";
        "client-key-file" Text, "FILE", "" at "client-transport-security.client-key-file" => NoEffect, "";
    }

    "TLS between members" {
        "peer-cert-file" Text, "FILE", "" at "peer-transport-security.cert-file" => Full,
            "Certificate of this member; for https:// peer URLs";
        "peer-key-file" Text, "FILE", "" at "peer-transport-security.key-file" => Full,
            "Key of --peer-cert-file";
        "peer-trusted-ca-file" Text, "FILE", "" at "peer-transport-security.trusted-ca-file" => Full,
            "CA certificates that must have signed a member's";
        "peer-client-cert-auth" Bool, "", "false" at "peer-transport-security.client-cert-auth" => Full,
            "Require certificates from members that connect";
        "peer-client-cert-file" Text, "FILE", "" at "peer-transport-security.client-cert-file" => Full,
            "Certificate for outgoing connections [--peer-cert-file]";
        "peer-client-key-file" Text, "FILE", "" at "peer-transport-security.client-key-file" => Full,
            "Key of --peer-client-cert-file";
        "peer-cert-allowed-cn" List, "NAMES", "" at "peer-transport-security.allowed-cn" => Full,
            "Accept only certificates with these common names";
        "peer-cert-allowed-hostname" List, "NAMES", "" at "peer-transport-security.allowed-hostname" => Full,
            "Accept only certificates for these host names";
        "peer-skip-client-san-verification" Bool, "", "false" at "peer-transport-security.skip-client-san-verification" => Full,
            "Do not compare a member's address and certificate";
        "peer-crl-file" Text, "FILE", "" at "peer-transport-security.crl-file" => Full,
            "Revoked members' certificates (CRL in PEM or DER)";
        "peer-auto-tls" Bool, "", "false" at "peer-transport-security.auto-tls" => Full,
            "Self-signed: encrypts, but anyone can be a member";
    }

    "TLS for both" {
        "tls-min-version" Text, "VERSION", "TLS1.2" => Full,
            "Oldest version to accept: TLS1.2 or TLS1.3";
        "tls-max-version" Text, "VERSION", "" => Full,
            "Newest version to accept [TLS1.3]";
        "cipher-suites" List, "NAMES", "" => Full,
            "Go's names of suites for TLS 1.2 [all secure ones]";
        "self-signed-cert-validity" Unsigned, "YEARS", "1" => Full,
            "Validity of self-signed certificates";
    }

    "Authentication" {
        "auth-token" Text, "TYPE", "simple" => Full,
            "simple, or jwt,pub-key=FILE,sign-method=RS256 [simple]";
        "auth-token-ttl" Unsigned, "SECONDS", "300" => Full,
            "An unused simple token expires after this time";
        "bcrypt-cost" Unsigned, "N", "10" => Full,
            "Cost of hashing a password, 4 to 31; +1 doubles it";
        "max-password-checks" Unsigned, "N", "0" => Full,
            "Passwords checked at once; 0 is half the cores";
        "password-cache-size" Unsigned, "N", "10000" => Full,
            "Users whose verified password is cached; 0 for none";
    }

    "Logging" {
        "log-level" Word(&["debug", "info", "warn", "error", "dpanic", "panic", "fatal"]), "LEVEL", "info" => Full,
            "debug, info, warn or error";
        "log-format" Word(&["json", "console"]), "", "json" => Full,
            "JSON lines, or text for people";
        "log-outputs" List, "OUTPUTS", "default" => Full,
            "File names, stderr or stdout [stderr]";
        "enable-log-rotation" Bool, "", "false" => Full,
            "Rotate the file in --log-outputs";
        "log-rotation-config-json" Text, "JSON", r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"# => Full,
            "Size in MB, age in days, 0: no limit [100 MB, keep all]";
        "warning-apply-duration" Duration, "TIME", "100ms" => Full,
            "Log requests that take longer to apply";
        "warning-unary-request-duration" Duration, "TIME", "300ms" => Full,
            "Log requests that take longer overall";
        "logger" Word(&["zap"]), "", "zap" => NoEffect, "";
    }

    "Monitoring and HTTP" {
        "listen-metrics-urls" List, "URLS", "" => Full,
            "More URLs for /metrics, /health, /livez, /readyz";
        "metrics" Word(&["basic", "extensive"]), "", "basic" => Full,
            "extensive adds histograms of request times";
        "listen-client-http-urls" List, "URLS", "" => Full,
            "URLs for HTTP; the client URLs then serve only gRPC";
        "enable-grpc-gateway" Bool, "", "true" => Full,
            "Serve the JSON API under /v3/";
        "cors" List, "ORIGINS", "" => Full,
            "Web origins that may call the JSON API; *: all [none]";
        "host-whitelist" List, "HOSTS", "*" => Full,
            "Host names allowed in HTTP requests without TLS";
        "enable-discovery-service" Bool, "", "true" => Full,
            "Serve discovery URLs to the members of new clusters";
        "enable-console" Bool, "", "true" => Full,
            "Serve the console, with search and history of keys";
        "console-descriptors" Text, "FILE", "" => Full,
            "Types of Kubernetes objects, for the console";
    }

    "Tracing" {
        "enable-distributed-tracing" Bool, "", "false" => Full,
            "Send spans of requests to an OpenTelemetry collector";
        "distributed-tracing-address" Text, "HOST:PORT", "localhost:4317" => Full,
            "Collector, which must accept OTLP over gRPC";
        "distributed-tracing-sampling-rate" Signed, "N", "0" => Full,
            "Requests to trace per million [as clients decide]";
        "distributed-tracing-service-name" Text, "NAME", "etcd" => Full,
            "Service name, the same for all members";
        "distributed-tracing-instance-id" Text, "ID", "" => Full,
            "Name of this member in traces [member ID]";
    }

    "Limits" {
        "quota-backend-bytes" Signed, "BYTES", "0" => Full,
            "Reject writes above this size; -1: no limit [2 GiB]";
        "quota-alarm-clear-delay" Duration, "TIME", "1m0s" => Full,
            "Clear alarm NOSPACE after free space for this time";
        "quota-warning-percent" Unsigned, "N", "80" => Full,
            "Log a warning at this share of the quota; 0: never";
        "quota-prefixes" List, "PREFIX=LIMIT,...", "" => Full,
            "Quotas for prefixes: /apps/=2GiB,/apps/=1000keys";
        "quota-users" List, "USER=LIMIT,...", "" => Full,
            "Quotas for all keys that a user can write: alice=2GiB";
        "max-request-bytes" Unsigned, "BYTES", "1572864" => Full,
            "Largest write request [1.5 MiB]";
        "max-txn-ops" Unsigned, "N", "128" => Full,
            "Most operations in a transaction";
        "max-txn-keys" Unsigned, "N", "1000000" => Full,
            "Most keys that a transaction may visit";
        "leader-loss-timeout" Text, "TIME", "" => Full,
            "Send clients away after this time without a leader [3s]";
        "leader-loss-all-clients" Bool, "", "false" => Full,
            "Send all clients away then, as version 0.2 did";
        "max-concurrent-streams" Unsigned, "N", "4294967295" => Full,
            "Most calls at a time on a connection [10000]";
        "grpc-keepalive-interval" Duration, "TIME", "2h" => Full,
            "Ping clients that are silent this long; 0s: never";
        "grpc-keepalive-timeout" Duration, "TIME", "20s" => Full,
            "Disconnect clients that do not answer the ping";
        "grpc-keepalive-min-time" Duration, "TIME", "5s" => Full,
            "Disconnect clients that ping more often";
    }

    "Limits per client (0: no limit; a configuration file can set others for some clients)" {
        "limits-requests-per-second" Unsigned, "N", "0" at "limits.requests-per-second" => Full,
            "Requests; further ones fail and can be repeated";
        "limits-burst" Unsigned, "N", "0" at "limits.burst" => Full,
            "Requests at once after a pause [those of a second]";
        "limits-bytes-per-second" Unsigned, "BYTES", "0" at "limits.bytes-per-second" => Full,
            "Requests and responses together";
        "limits-watches" Unsigned, "N", "0" at "limits.watches" => Full,
            "Open watches";
    }

    "Audit log (a configuration file can have rules for it)" {
        "audit-output" Text, "FILE", "" at "audit.output" => Full,
            "File, stdout or otlp://HOST:PORT for records";
        "audit-max-file-megabytes" Unsigned, "MB", "100" at "audit.max-file-megabytes" => Full,
            "Size at which a new file begins";
        "audit-max-files" Unsigned, "N", "10" at "audit.max-files" => Full,
            "Old files to keep; 0: all";
    }

    "Compaction" {
        "auto-compaction-retention" Text, "VALUE", "0" => Full,
            "History to keep: 8 (hours), 30m, or revisions [all]";
        "auto-compaction-mode" Word(&["periodic", "revision"]), "", "periodic" => Full,
            "Keep a time, or a number of revisions";
        "compaction-batch-limit" Signed, "N", "0" => Full,
            "Revisions to delete between pauses, up to 16 times as many during writes [1000]";
        "compaction-sleep-interval" Duration, "TIME", "0s" => Full,
            "Length of a pause [10ms]";
        "bootstrap-defrag-threshold-megabytes" Unsigned, "MB", "0" => Full,
            "Defragment at start if it frees this much [never]";
    }

    "Continuous backup" {
        "backup-destination" Text, "DIR|URL", "" at "backup.destination" => Full,
            "Directory, or s3://, gs:// or az:// URL [no backup]";
        "backup-interval" Duration, "TIME", "1s" at "backup.interval" => Full,
            "Time between uploads of new writes";
        "backup-snapshot-interval" Duration, "TIME", "6h" at "backup.snapshot-interval" => Full,
            "Time between base snapshots";
        "backup-retention" Duration, "TIME", "168h" at "backup.retention" => Full,
            "Keep every point of this time restorable";
        "backup-encryption-key-file" Text, "FILE", "" at "backup.encryption-key-file" => Full,
            "Encrypt with the key that openssl rand -hex 32 printed";
        "backup-restore-on-start" Bool, "", "false" at "backup.restore-on-start" => Full,
            "Restore the backup if all members start empty";
    }

    "Storage and tuning" {
        "storage-memory-bytes" Unsigned, "BYTES", "0" at "storage.memory-bytes" => Full,
            "Limit of caches and unflushed writes [a quarter]";
        "storage-backend" Word(&["rocksdb", "fjall", "memory"]), "", "rocksdb" at "storage.backend" => Full,
            "Storage engine; memory keeps nothing on disk";
        "wal-dir" Text, "DIR", "" => Full,
            "Directory for the Raft log [DATA-DIR/member/wal]";
        "rpc-threads" Unsigned, "N", "0" => Full,
            "Threads that serve clients [one per CPU, at most 4]";
        "client-memory-bytes" Unsigned, "BYTES", "0" => Full,
            "Memory for requests and unread responses [a quarter]";
        "snapshot-count" Unsigned, "N", "10000" => Full,
            "Applied entries between trims of the Raft log";
        "snapshot-catchup-entries" Unsigned, "N", "5000" => Full,
            "Log entries to keep for members that lag behind";
        "watch-progress-notify-interval" Duration, "TIME", "0s" => Full,
            "Time between progress notifications [10m]";
        "socket-reuse-port" Bool, "", "false" at "socket-options.reuse-port" => Full,
            "Let several processes listen on one port";
        "feature-gates" Text, "GATE=BOOL,...", "" => Full,
            "etcd's gates, for example CompactHashCheck=true";
    }

    "Consistency checks and recovery" {
        "corrupt-check-time" Duration, "TIME", "0s" => Full,
            "Time between comparisons of all members [never]";
        "compact-hash-check-time" Duration, "TIME", "1m0s" => Full,
            "Time between checks of gate CompactHashCheck";
        "verify-files-interval" Duration, "TIME", "24h0m0s" => Full,
            "Time between checks of all files; 0 turns them off";
        "auto-repair" Bool, "", "true" => Full,
            "Replace corrupt files with the data of another member";
        "force-new-cluster" Bool, "", "false" => Full,
            "Drop all other members after losing the quorum for good";
        "unsafe-accept-log-loss" Unsigned, "INDEX", "0" => Full,
            "Vote without lost entries up to INDEX; can lose writes";
        "unsafe-no-fsync" Bool, "", "false" => Full,
            "Do not sync to disk; a crash loses data; for tests only";
        "unsafe-unused-member-id" Text, "ID", "" => Full,
            "Join with this ID without proof; can lose writes";
    }

    "Other flags of etcd" {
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
