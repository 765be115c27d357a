//! The variations of the settings. In the tables of settings and variables, `|` separates several of them.

use super::Expect::{self, Invalid, Lenient, Refused, Works, WorksIn};

const ALL: &[u32] = &[5, 6, 7, 8];
const OLD: Expect = WorksIn(&[5, 6]);
const NEW: Expect = WorksIn(&[6, 7, 8]);
const NEWEST: Expect = WorksIn(&[7, 8]);

// The allowed differences. docs/etcd/differences.md lists the refusals.
const CLEAR: Expect = Lenient("the spelling has one clear meaning");
const NO_EFFECT: Expect = Lenient("the wrong value has no effect");
const SECURITY: Expect = Refused(ALL, "etcd would run without this security setting");
const OWN: Expect = Refused(ALL, "a setting of Quorate, which etcd ignores, has a wrong value");
const V2: Expect = Refused(&[5], "the flag asks to keep data of the v2 API");
const PORT: Expect = Refused(ALL, "no client can connect to a port above 65535");

type Table = &'static [(&'static str, Expect)];

/// Values of flags and variables.
pub(super) const VALUES: Table = &[
    ("max-txn-ops=0x10|quota-backend-bytes=8_589_934_592", Works),
    ("max-txn-ops=010|max-request-bytes=0b100000000000", Works),
    ("max-txn-ops=0o17|quota-backend-bytes=+100000000", Works),
    ("max-txn-ops=0", Works),
    ("max-txn-ops=010", Works),
    ("max-txn-ops=-1", Invalid),
    ("max-txn-ops=1e2", Invalid),
    ("quota-backend-bytes=8GiB", CLEAR),
    ("max-txn-ops= 7", CLEAR),
    ("enable-grpc-gateway=F", Works),
    ("enable-grpc-gateway=yes", Invalid),
    ("name=a b:\u{e4}|initial-cluster-token=#1", Works),
    (
        "name=-|data-dir=-|initial-cluster=default=http://127.0.0.1:{peer}",
        WorksIn(ALL),
    ),
    ("data-dir=|wal-dir=log/", Works),
    ("initial-cluster-token=", Works),
    ("initial-cluster-state=old", Invalid),
    ("log-level=WARN", Works),
    ("log-level=Info", Works),
    ("log-format=console", NEW),
    ("log-format=", NEW),
    ("log-level=warning", NEWEST),
    (
        "log-level=|metrics=|auto-compaction-retention=|tls-min-version=",
        Works,
    ),
    ("log-level=verbose", Invalid),
    ("log-outputs=a.log,stderr,a.log", Works),
    ("log-outputs=default,stderr", Invalid),
    ("log-outputs=missing/a.log", Invalid),
    ("logger=capnslog", Invalid),
    (
        "metrics=all|backend-bbolt-freelist-type=any|bcrypt-cost=99",
        Works,
    ),
    (
        "grpc-keepalive-interval=-1s|grpc-keepalive-timeout=0|backend-batch-interval=-.5ms",
        Works,
    ),
    ("grpc-keepalive-interval=5", Invalid),
    (
        "snapshot-count=0|max-concurrent-streams=0|auth-token-ttl=0|max-wals=0",
        Works,
    ),
    (
        "auto-compaction-mode=revision|auto-compaction-retention=1h",
        Works,
    ),
    ("auto-compaction-mode=", WorksIn(&[5])),
    ("auto-compaction-retention=1.5", Invalid),
    ("auto-compaction-retention=-1", Invalid),
    ("host-whitelist=localhost,a.example", Works),
    ("cors=http://a.example:80,https://b.example:443", Works),
    ("auth-token=", Works),
    ("auth-token=jwt,pub-key=missing,sign-method=RS256", Invalid),
    (
        "cert-file=missing|trusted-ca-file=missing|client-cert-auth=true",
        SECURITY,
    ),
    ("peer-cert-file=missing|peer-key-file=missing", Invalid),
    ("peer-cert-allowed-cn=a|peer-cert-allowed-hostname=b", SECURITY),
    ("tls-min-version=TLS1.1", Invalid),
    ("election-timeout=20", Invalid),
    ("election-timeout=050", Invalid),
    (
        "enable-v2=true|proxy=off|proxy-read-timeout=0|discovery-fallback=proxy",
        WorksIn(&[5]),
    ),
    ("discovery-proxy=http://127.0.0.1:{other}", OLD),
    (
        "experimental-initial-corrupt-check=true|experimental-compaction-batch-limit=5",
        OLD,
    ),
    ("experimental-distributed-tracing-sampling-rate=-1", OLD),
    (
        "feature-gates=InitialCorruptCheck = true,,AllBeta=true|max-learners=0",
        NEW,
    ),
    ("v2-deprecation=write-only,write-only", WorksIn(&[6, 7])),
];

/// URLs, in every medium.
pub(super) const URLS: Table = &[
    (
        "listen-client-urls=http://0.0.0.0:{client}|listen-peer-urls=http://0.0.0.0:{peer}",
        Works,
    ),
    (
        "listen-client-urls=http://[::]:{client}|listen-metrics-urls=http://0.0.0.0:{other}",
        Works,
    ),
    (
        "listen-client-urls=http://0.0.0.0:{client}|advertise-client-urls=http://localhost:2379",
        WorksIn(&[]),
    ),
    (
        "listen-peer-urls=http://0.0.0.0:{peer}|initial-advertise-peer-urls=-",
        Works,
    ),
    (
        "listen-client-urls=http://localhost:{client}, http://127.0.0.2:{client}",
        Works,
    ),
    (
        "listen-client-urls=http://127.0.0.1:{client},http://127.0.0.1:{client}",
        Works,
    ),
    (
        "listen-client-urls=HTTP://127.0.0.1:0{client}|advertise-client-urls=HTTP://A.example:1",
        Works,
    ),
    ("listen-client-urls=http://[::ffff:127.0.0.1]:{client}", Works),
    ("listen-client-urls=http://u:p@127.0.0.1:{client}?a=b", Works),
    (
        "listen-client-urls=http://127.0.0.1:{client},unix://socket:1",
        Works,
    ),
    ("listen-metrics-urls=http://127.0.0.1:", Works),
    ("listen-metrics-urls=|listen-client-http-urls=", Works),
    (
        "listen-client-urls=http://127.0.0.1:{client},http://localhost:{client}",
        Invalid,
    ),
    (
        "listen-client-urls=http://0.0.0.0:{client},http://127.0.0.1:{client}",
        Invalid,
    ),
    ("listen-metrics-urls=http://127.0.0.1:{peer}", Invalid),
    ("listen-client-urls=http://a.example:{client}", Invalid),
    ("listen-client-urls=127.0.0.1:{client}", Invalid),
    ("listen-client-urls=https://127.0.0.1:{client}", Invalid),
    ("listen-client-urls=http://127.0.0.1:{client}/", CLEAR),
    ("listen-client-urls=http://127.0.0.1:{client},", CLEAR),
    (
        "advertise-client-urls=https://b.example:1,http://[::1]:2,http://a_b.example.:3",
        Works,
    ),
    ("advertise-client-urls=unix:///run/a.sock,unixs://b:1", NEWEST),
    ("advertise-client-urls=unix:/run/a.sock", NEWEST),
    ("advertise-client-urls=http://a.example", Invalid),
    ("advertise-client-urls=http://a.example:1/v3", Invalid),
    ("advertise-client-urls=http://:1", Invalid),
    ("advertise-client-urls=http://a.example:65536", PORT),
    (
        "initial-advertise-peer-urls=http://127.0.0.2:{peer},HTTP://127.0.0.1:{peer}",
        Works,
    ),
    (
        "initial-advertise-peer-urls=http://[::1]:{peer}|initial-cluster=m=http://[0:0:0:0:0:0:0:01]:{peer}",
        Works,
    ),
    ("initial-cluster=m=http://[::ffff:127.0.0.1]:0{peer}", Works),
    ("initial-cluster=,m= http://127.0.0.1:{peer},", Works),
    ("initial-cluster=default=http://localhost:2380", Works),
    ("initial-cluster=m=http://localhost:{peer}", CLEAR),
    ("initial-cluster=m=http://127.0.0.2:{peer}", Invalid),
    ("initial-cluster=other=http://127.0.0.1:{peer}", Invalid),
];

/// Further arguments, separated by spaces.
pub(super) const ARGUMENTS: Table = &[
    ("-max-txn-ops 7 --max-txn-ops=9 --", Works),
    ("-v=2 --force --config= -initial-cluster-token --name", Works),
    ("--listen-client-urls= --advertise-client-urls=", Works),
    ("--version=false --enable-grpc-gateway=0", Works),
    (
        "--feature-gates=LeaseCheckpoint=true --feature-gates=LeaseCheckpointPersist=true",
        NEW,
    ),
    ("--pre-vote true", Invalid),
    ("---pre-vote", Invalid),
    ("--Name=a", Invalid),
    ("--name", Invalid),
    ("--max-concurrent-streams=4294967296", NO_EFFECT),
    ("--v2-deprecation=not-yet", V2),
];

/// Variables beside the flags.
pub(super) const VARIABLES: Table = &[
    ("ETCD_CA_FILE=a", SECURITY),
    ("ETCD_max_txn_ops=7|ETCD_MAX-TXN-OPS=8|etcd_MAX_TXN_OPS=9", Works),
    (
        "ETCD_PORT=tcp://127.0.0.1:1|ETCD_VERSION=3.5|ETCD_CERT_DIR=a|ETCD_CONFIG=a|ETCD_CONFIG_FILE=",
        Works,
    ),
    ("ETCD_ENABLE_V2=true|ETCD_PROXY=off|ETCD_DEBUG=false", Works),
    ("ETCD_max_txn_ops=7", Works),
    ("ETCD_NAME=other", Invalid),
    ("ETCD_NAME=", NO_EFFECT),
    ("ETCD_BACKUP_INTERVAL=daily", OWN),
];

/// Lines of a configuration file.
pub(super) const YAML: Table = &[
    (
        "enable-grpc-gateway: off\npre-vote: Y\nstrict-reconfig-check: NO",
        Works,
    ),
    ("enable-grpc-gateway: On", Works),
    ("enable-grpc-gateway: maybe", Invalid),
    ("enable-grpc-gateway: 'false'", CLEAR),
    ("max-txn-ops: 010\nquota-backend-bytes: 8_589_934_592", Works),
    ("max-txn-ops: 019\nquota-backend-bytes: 8e9", Works),
    ("max-txn-ops: +0X1_F\nmax-request-bytes: 2048.0", Works),
    ("max-txn-ops: !!int '7'\nname: !!str 1.10", Works),
    ("max-txn-ops: 1.5", Invalid),
    ("max-txn-ops: [7]", CLEAR),
    ("Max-Txn-Ops: 7\nMAX-TXN-OPS: 8", Works),
    ("max-txn-ops: 7\nmax-txn-ops: 8", Works),
    (
        "max-txn-ops: 7\n<<: {max-txn-ops: 8, quota-backend-bytes: 100000000}",
        Works,
    ),
    (
        "x-a: &a {max-txn-ops: 7}\nx-b: &b {max-txn-ops: 8}\n<<: [*a, *b]",
        Works,
    ),
    (
        "x-tls: &tls\n  auto-tls: no\nclient-transport-security: *tls\npeer-transport-security:\n  <<: *tls",
        Works,
    ),
    ("name: &name a\ninitial-cluster-token: *name", Works),
    ("name: *missing", Invalid),
    ("name: !!binary bTE=\ninitial-cluster-token: !secret a", Works),
    (
        "name: 2001-01-02\ninitial-cluster-token: \"\\x41\\u00e4\" # comment",
        Works,
    ),
    ("name: >-\n  a\n  b\ninitial-cluster-token: |\n  c", Works),
    ("name: 7", CLEAR),
    ("data-dir: 1.10", CLEAR),
    ("auto-compaction-retention: 1.0", Invalid),
    ("? max-txn-ops\n: 7\n\"log\\x2dlevel\": error", Works),
    ("initial-cluster-token: ''", Works),
    (
        "initial-cluster-token: ~\nmax-txn-ops:\nwal-dir: Null\ncors:\nlog-outputs:\nclient-transport-security:",
        Works,
    ),
    (
        "log-level: ''\ninitial-cluster-state: ''\nmetrics: ''\ncipher-suites: []\nlog-outputs: []",
        Works,
    ),
    ("peer-transport-security:", WorksIn(&[5])),
    ("log-level: ERROR", Works),
    ("log-outputs:\n- a.log\n- stdout", Works),
    (
        "grpc-keepalive-interval: 7.2e12\ngrpc-keepalive-timeout: -1\nself-signed-cert-validity: 0",
        Works,
    ),
    ("grpc-keepalive-interval: 2h", CLEAR),
    ("host-whitelist: localhost,a.example", Works),
    (
        "enable-v2: false\ndebug: false\nlog-package-levels:\nproxy: 'off'\nclient-transport-security: {ca-file: }",
        Works,
    ),
    (
        "experimental-snapshot-catch-up-entries: 7\nv2-deprecation: not-yet\ndiscovery-fallback: proxy",
        Works,
    ),
    (
        "max-txn-op: 7\nmax_txn_ops: 8\n7: {a: [b]}\nversion: 3\nconfig-file: a",
        Works,
    ),
    ("peer-transport-security: {peer-client-cert-auth: false}", Works),
    ("client-cert-auth: true", SECURITY),
    ("client-transport-security: {ca-file: a}", SECURITY),
    ("peer-transport-security: {trusted-ca-flie: a}", SECURITY),
    ("storage: {backend: bbolt}", OWN),
    ("client-transport-security: true", Invalid),
    ("\tmax-txn-ops: 7", Invalid),
];

/// The name of a way to save a file, and the function that does it.
pub(super) type Form = (&'static str, fn(&str) -> Vec<u8>);

pub(super) const FILE_FORMS: &[(Form, Expect)] = &[
    (
        ("byte order mark", |text| format!("\u{feff}{text}").into()),
        Works,
    ),
    (
        ("UTF-16 LE", |text| {
            utf16(&text.replace('\n', "\r\n"), u16::to_le_bytes)
        }),
        Works,
    ),
    (("UTF-16 BE", |text| utf16(text, u16::to_be_bytes)), Works),
    (
        ("UTF-16 without mark", |text| {
            utf16(text, u16::to_le_bytes).split_off(2)
        }),
        Invalid,
    ),
    (
        ("Latin-1", |text| [text.as_bytes(), b"# \xe4\n"].concat()),
        Invalid,
    ),
    (("CR", |text| text.replace('\n', "\r").into()), Works),
    (("final ---", |text| format!("---\n{text}---\n").into()), Works),
    (
        ("directive", |text| format!("%YAML 1.1\n---\n{text}...\n").into()),
        Works,
    ),
    (
        ("second document", |text| {
            format!("{text}---\nmax-txn-ops: 3\n").into()
        }),
        Works,
    ),
    (
        ("indented", |text| {
            format!("  {}", text.replace('\n', "\n  ")).into()
        }),
        Works,
    ),
    (
        ("braces", |text| {
            format!("{{\n\t{}\n}}", text.trim().replace('\n', ",\n\t")).into()
        }),
        WorksIn(ALL),
    ),
];

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect()
}
