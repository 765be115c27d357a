//! Rules of the repository.

mod alerts;
mod client;
mod dependencies;
mod engines;
mod files;
mod gateway_layers;
mod indexes;
mod links;
mod linters;
mod names;
mod output;
mod ports;
mod scripts;
mod skips;
mod structure;
mod syntax;
mod tutorials;
mod wording;

use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the root of the repository.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../..")
        .canonicalize()
        .expect("the repository has a root")
}

/// Returns all files under version control, and new ones that are not ignored.
fn files() -> Vec<PathBuf> {
    let output = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard"])
        .current_dir(root())
        .output()
        .expect("git lists files");
    assert!(
        output.status.success(),
        "git ls-files: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let list = String::from_utf8(output.stdout).expect("names are UTF-8");
    list.lines()
        .map(PathBuf::from)
        .filter(|file| root().join(file).is_file())
        .collect()
}

/// Returns the text of a file, or `None` if it is not UTF-8.
fn read(file: &Path) -> Option<String> {
    String::from_utf8(std::fs::read(root().join(file)).ok()?).ok()
}

/// Returns the folder `src/` of every crate.
fn source_directories() -> std::collections::BTreeSet<String> {
    let directory = |file: &PathBuf| {
        let name = file.to_str()?.strip_suffix("Cargo.toml")?.to_owned() + "src/";
        (name.starts_with("crates/") && root().join(&name).is_dir()).then_some(name)
    };
    files().iter().filter_map(directory).collect()
}
