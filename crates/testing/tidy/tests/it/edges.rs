//! Allowed dependencies between crates. Every new one must be added to this file.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// Crates of this workspace that the library of each crate may use. Its tests may use more.
const INTERNAL: &[(&str, &[&str])] = &[
    // Does nothing in release builds. Every crate that can fail may use it.
    ("failpoint", &[]),
    // Small helpers for any crate.
    ("support", &[]),
    ("distributed-tracing", &[]),
    ("otlp", &["distributed-tracing", "support", "tls"]),
    ("shared-features", &["tls", "x509"]),
    ("rocksdb-toolchain", &[]),
    ("net", &[]),
    ("model", &[]),
    ("x509", &[]),
    ("tls", &["quoting", "x509"]),
    ("api", &["model"]),
    // Constants in the product. Only the simulator changes them.
    ("seeded-bugs", &["seeded-bugs-macro"]),
    ("seeded-bugs-macro", &[]),
    ("lineage", &["seeded-bugs"]),
    ("fair-table", &["seeded-bugs"]),
    ("quoting", &[]),
    ("rejections", &["fair-table", "quoting"]),
    ("document", &["seeded-bugs"]),
    ("wal", &["failpoint", "seeded-bugs", "support"]),
    ("storage", &["support"]),
    ("storage-rocksdb", &["storage", "support"]),
    ("storage-fjall", &["seeded-bugs", "storage", "support"]),
    ("test-runner", &[]),
    (
        "quorate",
        &[
            "allocator",
            "client",
            "lease",
            "member",
            "model",
            "mvcc",
            "raft-engine",
            "server",
            "storage",
            "storage-engines",
            "utl",
            "wal",
            "watch",
        ],
    ),
    // As a crate outside the workspace would.
    ("storage-example", &["quorate"]),
    (
        "storage-engines",
        &[
            "startup",
            "storage",
            "storage-fjall",
            "storage-rocksdb",
            "support",
        ],
    ),
    ("allocator", &["member"]),
    ("mvcc", &["failpoint", "model", "storage", "seeded-bugs"]),
    ("lease", &["model", "seeded-bugs"]),
    ("auth", &["lineage", "model", "seeded-bugs", "support", "x509"]),
    ("membership", &["model", "seeded-bugs"]),
    ("founding", &["startup"]),
    ("raft-engine", &["failpoint", "wal", "seeded-bugs", "support"]),
    (
        "apply",
        &[
            "auth",
            "failpoint",
            "lease",
            "lineage",
            "membership",
            "model",
            "mvcc",
            "seeded-bugs",
            "storage",
        ],
    ),
    // Has its own decoders for the rows of lease, auth, membership and apply. Its tests compare them with those crates.
    ("backup", &["model", "mvcc", "storage"]),
    (
        "startup",
        &[
            "apply",
            "backup",
            "failpoint",
            "lineage",
            "membership",
            "model",
            "mvcc",
            "raft-engine",
            "seeded-bugs",
            "storage",
            "support",
            "wal",
        ],
    ),
    (
        "archive-source",
        &["archive", "backup", "model", "node", "seeded-bugs", "startup"],
    ),
    // Released paths of the items of startup.
    ("data-dir", &["startup"]),
    // client: TLS for cloud storage.
    ("archive", &["client", "lineage", "seeded-bugs", "support"]),
    // auth and lease: settings of the state machine that replays the log.
    (
        "restore",
        &[
            "apply",
            "archive",
            "auth",
            "backup",
            "lease",
            "lineage",
            "model",
            "mvcc",
            "seeded-bugs",
            "storage",
        ],
    ),
    ("repair", &["startup"]),
    ("restore-prefix", &["model", "mvcc", "seeded-bugs"]),
    (
        "restore-cluster",
        &[
            "archive",
            "backup",
            "membership",
            "model",
            "peer",
            "restore",
            "seeded-bugs",
            "startup",
            "support",
        ],
    ),
    ("watch", &["model", "mvcc", "seeded-bugs"]),
    (
        "attribution",
        &["fair-table", "lease", "model", "mvcc", "seeded-bugs"],
    ),
    ("timeline", &["fair-table", "model", "quoting"]),
    // net: the memory of sockets.
    (
        "monitor",
        &[
            "admission",
            "attribution",
            "console",
            "rejections",
            "lineage",
            "model",
            "mvcc",
            "net",
            "node",
            "quoting",
            "timeline",
        ],
    ),
    // lease: the keys of locks.
    ("console", &["quoting", "lease", "model", "mvcc"]),
    (
        "node",
        &[
            "fair-table",
            "apply",
            "attribution",
            "auth",
            "distributed-tracing",
            "failpoint",
            "lease",
            "lineage",
            "membership",
            "model",
            "mvcc",
            "raft-engine",
            "seeded-bugs",
            "startup",
            "storage",
            "support",
            "wal",
            "watch",
        ],
    ),
    (
        "peer",
        &[
            "rejections",
            "api",
            "distributed-tracing",
            "failpoint",
            "membership",
            "model",
            "net",
            "raft-engine",
            "seeded-bugs",
            "startup",
            "support",
        ],
    ),
    // membership: rules for versions, URLs and changes in messages to members that run etcd.
    (
        "rafthttp",
        &[
            "distributed-tracing",
            "membership",
            "model",
            "net",
            "peer",
            "raft-engine",
            "support",
        ],
    ),
    // Only files.
    ("console-ui", &[]),
    ("http2", &[]),
    // mvcc: reads are charged while they collect keys.
    ("admission", &["api", "model", "mvcc"]),
    ("audit", &["quoting", "admission", "api", "model", "seeded-bugs"]),
    // apply: validation of requests. auth, mvcc, watch: types that node returns.
    (
        "gateway",
        &[
            "rejections",
            "fair-table",
            "quoting",
            "key-file",
            "restore-prefix",
            "distributed-tracing",
            "failpoint",
            "admission",
            "api",
            "attribution",
            "audit",
            "console",
            "model",
            "node",
            "apply",
            "auth",
            "console-ui",
            "monitor",
            "http2",
            "lease",
            "mvcc",
            "net",
            "support",
            "watch",
        ],
    ),
    // lease: the rules of locks and elections.
    ("client", &["api", "lease", "model", "net", "seeded-bugs", "tls"]),
    (
        "quorate-client",
        &["client", "document", "model", "seeded-bugs", "support"],
    ),
    (
        "key-file",
        &["document", "model", "restore-prefix", "seeded-bugs"],
    ),
    ("client-tests", &[]),
    ("tutorials", &["quorate-client"]),
    ("discovery", &["client", "model", "support"]),
    // Knows a cluster only through its API. gateway: its transport.
    (
        "grpc-proxy",
        &[
            "admission",
            "api",
            "client",
            "gateway",
            "http2",
            "model",
            "seeded-bugs",
            "tls",
        ],
    ),
    (
        "ctl",
        &[
            "quoting",
            "client",
            "discovery",
            "model",
            "shared-features",
            "support",
            "console",
            "console-ui",
            "key-file",
            "lease",
            "quorate-client",
            "restore-prefix",
            "seeded-bugs",
            "tls",
        ],
    ),
    // ctl: Go's formats of tables, numbers and command lines. wal: options for the log of a restored
    // member. client: to restore keys into a running cluster. config, apply, raft-engine: the settings and the log of a
    // stopped member.
    (
        "utl",
        &[
            "apply",
            "config",
            "raft-engine",
            "seeded-bugs",
            "auth",
            "model",
            "storage",
            "storage-engines",
            "mvcc",
            "membership",
            "wal",
            "backup",
            "data-dir",
            "startup",
            "archive",
            "restore",
            "restore-prefix",
            "key-file",
            "document",
            "client",
            "ctl",
            "support",
            "x509",
        ],
    ),
    // The server depends on this crate, and passes in the members.
    ("dev-cluster", &["client", "ctl", "lease", "model"]),
    (
        "server",
        &[
            "failpoint",
            "dev-cluster",
            "config",
            "container",
            "logging",
            "member",
            "proxies",
            "allocator",
            "storage-engines",
        ],
    ),
    (
        "container",
        &[
            "client",
            "config",
            "document",
            "logging",
            "member",
            "membership",
            "model",
            "net",
            "seeded-bugs",
            "storage-engines",
            "tls",
        ],
    ),
    ("logging", &["quoting", "support"]),
    (
        "config",
        &[
            "archive",
            "document",
            "gateway",
            "logging",
            "membership",
            "node",
            "otlp",
            "storage-engines",
            "support",
            "tls",
        ],
    ),
    (
        "member",
        &[
            "archive-source",
            "archive",
            "auth",
            "backup",
            "client",
            "config",
            "discovery",
            "distributed-tracing",
            "gateway",
            "logging",
            "membership",
            "model",
            "monitor",
            "net",
            "node",
            "otlp",
            "peer",
            "rafthttp",
            "restore-cluster",
            "startup",
            "storage",
            "storage-engines",
            "support",
            "tls",
            "wal",
            "watch",
        ],
    ),
    (
        "proxies",
        &[
            "net",
            "client",
            "config",
            "discovery",
            "grpc-proxy",
            "logging",
            "member",
            "tls",
            "support",
        ],
    ),
    // Runs a whole cluster in one thread, and therefore uses the parts of a member directly.
    (
        "sim",
        &[
            "lease",
            "lineage",
            "archive",
            "archive-source",
            "restore",
            "restore-cluster",
            "apply",
            "auth",
            "backup",
            "membership",
            "model",
            "mvcc",
            "node",
            "raft-engine",
            "seeded-bugs",
            "startup",
            "storage",
            "support",
            "wal",
            "watch",
        ],
    ),
    // Counts the instructions of a member between the encoded request and the encoded response.
    (
        "instruction-counts",
        &[
            "model", "storage", "wal", "mvcc", "lease", "auth", "apply", "watch",
        ],
    ),
    // Has a target for every decoder.
    (
        "fuzzing",
        &[
            "model",
            "storage",
            "wal",
            "mvcc",
            "lease",
            "auth",
            "membership",
            "raft-engine",
            "apply",
            "archive",
            "backup",
            "lineage",
            "restore",
            "watch",
            "node",
            "peer",
            "rafthttp",
            "gateway",
            "http2",
            "tls",
            "client",
            "console",
            "ctl",
            "discovery",
            "key-file",
            "server",
            "support",
        ],
    ),
    // A client for any server, which must not use code of ours. http2: only its header compression.
    ("bench", &["http2", "model"]),
    ("tidy", &[]),
    ("golden", &[]),
    ("test-process", &[]),
    ("prerequisites", &[]),
    ("linearizability", &[]),
    // States the rules independently of the code that implements them.
    ("raft-model", &[]),
    ("trace-collector", &["otlp"]),
    ("e2e", &["linearizability", "support", "test-process"]),
    // bench: only its relay.
    ("chaos", &["bench", "e2e", "support"]),
    ("compatibility", &["differential", "e2e", "start-diff"]),
    // Uses only the binaries of the servers.
    ("differential", &["api", "model", "test-process"]),
    // x509: signs the generated certificates.
    ("start-diff", &["test-process", "x509"]),
    // Applies an etcd's log with the parts of a member.
    (
        "log-diff",
        &[
            "model",
            "storage",
            "wal",
            "mvcc",
            "lease",
            "auth",
            "membership",
            "raft-engine",
            "apply",
            "backup",
            "differential",
            "support",
        ],
    ),
];

/// Large or pervasive libraries, and the crates that may use them.
const EXTERNAL: &[(&str, &[&str])] = &[
    (
        "tokio",
        &[
            // The traits of streams, to end those whose certificate is revoked, and a variable of the handshake's task.
            "tls",
            // Only the clock, which tests can pause.
            "rejections",
            "quorate-client",
            "tutorials",
            "startup",
            "archive-source",
            "restore-cluster",
            "utl",
            "archive",
            "distributed-tracing",
            "net",
            "node",
            "otlp",
            "peer",
            "rafthttp",
            "admission",
            "gateway",
            "monitor",
            "client",
            "discovery",
            "grpc-proxy",
            "ctl",
            "dev-cluster",
            "server",
            "sim",
            "fuzzing",
            "trace-collector",
            "e2e",
            "chaos",
            "compatibility",
            "differential",
            "log-diff",
            "member",
            "proxies",
            "container",
        ],
    ),
    (
        "tonic",
        &[
            "shared-features",
            "api",
            "otlp",
            "peer",
            "admission",
            "audit",
            "gateway",
            "client",
            "grpc-proxy",
            "trace-collector",
            "differential",
        ],
    ),
    ("raft", &["raft-engine"]),
    ("stateright", &["raft-model"]),
    ("rocksdb", &["storage-rocksdb"]),
    ("fjall", &["storage-fjall"]),
    ("lsm-tree", &["storage-fjall"]),
    ("serde_yaml", &["config", "utl"]),
    (
        "anyhow",
        &[
            "e2e",
            "chaos",
            "compatibility",
            "differential",
            "log-diff",
            "member",
        ],
    ),
];

#[test]
fn crates_have_only_allowed_dependencies() {
    let mut wrong = Vec::new();
    for (name, uses) in dependencies() {
        let Some((_, allowed)) = INTERNAL.iter().find(|(crate_name, _)| *crate_name == name) else {
            wrong.push(format!("crate {name} is missing in the list of this test"));
            continue;
        };
        let internal: BTreeSet<&str> = INTERNAL.iter().map(|(name, _)| *name).collect();
        for used in &uses {
            if internal.contains(used.as_str()) && !allowed.contains(&used.as_str()) {
                wrong.push(format!("{name} must not depend on {used}"));
            }
            let external = EXTERNAL.iter().find(|(library, _)| library == used);
            if external.is_some_and(|(_, allowed)| !allowed.contains(&name.as_str())) {
                wrong.push(format!("{name} must not depend on {used}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_allowed_dependency_exists() {
    let dependencies = dependencies();
    let internal = INTERNAL
        .iter()
        .flat_map(|(name, allowed)| allowed.iter().map(move |used| (*name, *used)));
    let external = EXTERNAL
        .iter()
        .flat_map(|(library, allowed)| allowed.iter().map(move |name| (*name, *library)));
    let unused: Vec<String> = internal
        .chain(external)
        .filter(|(name, used)| !dependencies.get(*name).is_some_and(|uses| uses.contains(*used)))
        .map(|(name, used)| format!("{name} is allowed to depend on {used}, but does not"))
        .collect();
    assert!(unused.is_empty(), "{}", unused.join("\n"));
}

/// Returns the dependencies of every crate of the workspace, without those for tests and builds.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--no-deps", "--offline", "--format-version", "1"])
        .current_dir(crate::root())
        .output()
        .expect("cargo metadata runs");
    let metadata: serde_json::Value =
        serde_json::from_slice(&output.stdout).expect("cargo metadata writes JSON");
    let packages = metadata["packages"].as_array().expect("a list of packages");
    let name = |value: &serde_json::Value| value["name"].as_str().expect("a name").to_owned();
    packages
        .iter()
        .map(|package| {
            let dependencies = package["dependencies"]
                .as_array()
                .expect("a list of dependencies");
            let normal = dependencies
                .iter()
                .filter(|dependency| dependency["kind"].is_null())
                .map(name);
            (name(package), normal.collect())
        })
        .collect()
}
