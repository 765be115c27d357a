//! Only the default list knows the storage engines by name.

use std::path::PathBuf;

/// Sources whose code may name an engine.
const ALLOWED: &[&str] = &[
    "crates/storage-engines/src/built_in.rs",
    "crates/rocksdb-toolchain",
    "crates/storage-fjall",
    "crates/storage-rocksdb",
    "crates/testing",
    // Their results are the built-in engines.
    "crates/startup/src/engines/identify.rs",
];

/// The example in the help of `quorateutl convert` has to choose some engine.
const HELP_EXAMPLE: [&str; 2] = ["\"switch a member to", "\"quorateutl convert"];

/// Fault: a command treats RocksDB or fjall specially, and so fails with an engine that a program has added.
#[test]
fn other_code_asks_an_engine_instead_of_naming_it() {
    let is_checked = |file: &&PathBuf| {
        let has = |name: &str| file.iter().any(|part| part == name);
        file.starts_with("crates")
            && file.extension().is_some_and(|extension| extension == "rs")
            && has("src")
            && !has("tests")
            && !has("tests.rs")
            && !ALLOWED.iter().any(|allowed| file.starts_with(allowed))
    };
    let mut wrong = Vec::new();
    for file in crate::files().iter().filter(is_checked) {
        let text = crate::read(file).unwrap_or_default().to_lowercase();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (line, number) in code.lines().zip(1..) {
            let line = line.trim_start();
            let is_text = line.starts_with("//") || HELP_EXAMPLE.iter().any(|start| line.starts_with(start));
            if !is_text && (line.contains("rocksdb") || line.contains("fjall")) {
                wrong.push(format!("{}:{number}: {line}", file.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
