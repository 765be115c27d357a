//! Which crates may depend on which.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

/// Crates, what they must not depend on, and why. The layers of the architecture page forbid the rest.
const FORBIDDEN: &[(&str, &str, &str)] = &[
    (
        "wal mvcc lease watch state-machine raft-engine storage model http2",
        "tokio tonic net telemetry",
        "they have no sockets and no runtime, so that the simulator can run them",
    ),
    (
        "wal raft-engine",
        "model mvcc lease state-machine",
        "they don't know what an entry means",
    ),
    (
        "mvcc lease watch state-machine",
        "wal raft-engine",
        "they don't know how an entry was replicated",
    ),
    ("node", "tonic api http2", "it knows no protocol"),
    (
        "gateway",
        "raft-engine wal storage",
        "it reaches them through the node",
    ),
    (
        "rpc-client quorate-client",
        "node startup state-machine mvcc",
        "every application would compile them",
    ),
    (
        "bench raft-model",
        "rpc-client raft-engine",
        "they would share a mistake with the code that they check",
    ),
];

/// Libraries that a single crate wraps, so that it can be replaced.
const WRAPPED: &[(&str, &str)] = &[
    ("raft", "raft-engine"),
    ("rocksdb", "storage-rocksdb"),
    ("fjall", "storage-fjall"),
    ("storage-rocksdb", "storage-engines"),
    ("storage-fjall", "storage-engines"),
];

#[test]
fn no_crate_has_a_forbidden_dependency() {
    let dependencies = dependencies();
    let mut wrong = Vec::new();
    for (crates, forbidden, reason) in FORBIDDEN {
        for name in crates.split(' ') {
            let found = forbidden
                .split(' ')
                .filter(|used| dependencies[name].contains(*used));
            wrong.extend(found.map(|used| format!("{name} must not depend on {used}: {reason}")));
        }
    }
    for (library, wrapper) in WRAPPED {
        let users = dependencies
            .iter()
            .filter(|(name, uses)| name != wrapper && uses.contains(*library));
        wrong.extend(users.map(|(name, _)| format!("{name} must reach {library} through {wrapper}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Fault: the picture shows a design that the code doesn't have, or a release contains a tool for tests.
#[test]
fn the_crates_have_the_layers_of_the_architecture_page() {
    let page = crate::read(Path::new("docs/ARCHITECTURE.md")).expect("the page exists");
    let picture = page.split("```").nth(1).expect("the page has a picture");
    let mut layers = BTreeMap::new();
    for (layer, row) in picture.lines().enumerate() {
        let names = row.split('│').nth(1).unwrap_or_default().split_whitespace();
        layers.extend(names.map(|name| (name.trim_matches('*').to_owned(), layer)));
    }
    let files = crate::files();
    let folders: BTreeSet<&str> = files
        .iter()
        .filter_map(|file| {
            file.to_str()?
                .strip_prefix("crates/")?
                .strip_suffix("/Cargo.toml")
        })
        .filter(|folder| !folder.starts_with("testing/"))
        .collect();
    assert_eq!(folders, layers.keys().map(String::as_str).collect());

    let dependencies = dependencies();
    let mut wrong = Vec::new();
    for (name, layer) in &layers {
        let own = dependencies[name]
            .iter()
            .filter(|used| dependencies.contains_key(*used));
        let above = own.filter(|used| layers.get(*used).is_none_or(|other| other < layer));
        wrong.extend(above.map(|used| format!("{name} depends on {used}, which is not below it")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Fault: a feature only removes a command, and the build still takes the time to compile it.
#[test]
fn the_minimal_server_compiles_no_tools() {
    let tree = "tree --offline --locked -p server --no-default-features --features rocksdb-engine --edges no-dev --prefix none";
    let tree = cargo(tree);
    let crates: BTreeSet<&str> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(crates.contains("gateway"), "{tree}");
    for name in [
        "ctl",
        "utl",
        "quorate-client",
        "dev-cluster",
        "ratatui",
        "rustyline",
        "proxy",
    ] {
        assert!(!crates.contains(name), "the minimal server compiles {name}");
    }
}

/// Returns the dependencies of every crate of the workspace, without those of its tests.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = cargo("metadata --no-deps --offline --format-version 1");
    let metadata: serde_json::Value = serde_json::from_str(&metadata).expect("cargo metadata writes JSON");
    let list = |value: &serde_json::Value| value.as_array().expect("a list").clone();
    let name = |value: &serde_json::Value| value["name"].as_str().expect("a name").to_owned();
    let uses = |package: &serde_json::Value| {
        let all = list(&package["dependencies"]);
        let used = all.iter().filter(|dependency| dependency["kind"] != "dev");
        (name(package), used.map(name).collect())
    };
    list(&metadata["packages"]).iter().map(uses).collect()
}

fn cargo(arguments: &str) -> String {
    let output = Command::new(env!("CARGO"))
        .args(arguments.split(' '))
        .current_dir(crate::root())
        .output()
        .expect("cargo runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).expect("cargo writes UTF-8")
}
