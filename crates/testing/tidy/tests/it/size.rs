//! Budgets for the code that users must trust, and for the items that are promised for ever.

use crate::syntax::parse_tree;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

const MINIMAL_LINES_MAX: usize = 90_000;
const RECORD: &str = "crates/testing/tidy/public-items.txt";

#[test]
fn the_minimal_server_keeps_its_budget() {
    let arguments = "tree --offline -p server --no-default-features --features rocksdb-engine -e normal,no-proc-macro \
                     --prefix none --format {p}|{f}";
    let tree = Command::new(env!("CARGO"))
        .args(arguments.split(' '))
        .current_dir(crate::root())
        .output()
        .unwrap();
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    let tree = String::from_utf8(tree.stdout).unwrap();
    let packages: BTreeSet<&str> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    let mut crates = BTreeMap::<&str, usize>::new();
    for (package, features) in packages.iter().filter_map(|line| line.rsplit_once(")|")) {
        let (name, directory) = (
            package.split(' ').next().unwrap(),
            package.split_once('(').unwrap().1,
        );
        let features = features.split(',').map(str::to_owned).collect();
        let roots = ["src/lib.rs", "src/main.rs"].map(|root| Path::new(directory).join(root));
        let sources = roots
            .iter()
            .filter(|root| root.exists())
            .flat_map(|root| parse_tree(root, Some(&features)));
        crates.insert(name, sources.map(|source| source.code_lines).sum());
    }
    let lines: usize = crates.values().sum();
    println!(
        "{lines} lines, and {} libraries: {crates:?}",
        packages.len() - crates.len()
    );
    assert!(crates["node"] > 0 && lines <= MINIMAL_LINES_MAX);
    for optional in ["archive", "console-ui", "ctl", "discovery", "grpc-proxy", "otlp"] {
        assert!(
            !crates.contains_key(optional),
            "the minimal server has {optional}"
        );
    }
}

#[test]
fn public_items_grow_only_for_a_reason() {
    let record = crate::read(Path::new(RECORD)).unwrap();
    let mut allowed = BTreeMap::<&str, [usize; 2]>::new();
    for line in record
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let words: Vec<&str> = line.split_whitespace().collect();
        assert!(
            words.len() > 3 || !allowed.contains_key(words[0]),
            "{line}: the reason is missing"
        );
        let [items, enums] = allowed.entry(words[0]).or_default();
        *items += words[1].parse::<usize>().unwrap();
        *enums += words[2].parse::<usize>().unwrap();
    }
    let mut wrong = Vec::new();
    for directory in crate::source_directories()
        .iter()
        .filter(|directory| !directory.starts_with("crates/testing/"))
    {
        let (name, sources) = (
            directory.rsplit('/').nth(2).unwrap(),
            parse_tree(&crate::root().join(directory).join("lib.rs"), None),
        );
        let items: usize = sources.iter().map(|source| source.public_items).sum();
        let enums: usize = sources.iter().map(|source| source.exhaustive_enums).sum();
        let [items_max, enums_max] = allowed.get(name).copied().unwrap_or_default();
        if items > items_max || enums > enums_max {
            wrong.push(format!(
                "{name} +{} +{}",
                items.saturating_sub(items_max),
                enums.saturating_sub(enums_max)
            ));
        }
    }
    assert!(
        wrong.is_empty(),
        "use pub(crate) and #[non_exhaustive], or add these lines with reasons to {RECORD}:\n{}",
        wrong.join("\n")
    );
}
