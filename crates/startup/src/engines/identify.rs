//! Tells from the files of a store which engine has written it.
//!
//! An engine that a program has added keeps its files in the subdirectory `engine.NAME` of the store. So a program without
//! that engine can name it, and cannot mistake its files for those of a built-in one.

use std::path::{Path, PathBuf};

const PREFIX: &str = "engine.";

/// Returns the name of the built-in engine that has written the store in `dir`, as `--storage-backend` spells it. Needs
/// none of them in the build.
fn built_in_engine(dir: &Path) -> Option<&'static str> {
    // These engines keep their files directly in the store. No further one belongs in this list.
    let signs = [("CURRENT", "rocksdb"), ("keyspaces", "fjall"), ("rows", "memory")];
    let found = signs.into_iter().find(|(file, _)| dir.join(file).exists());
    found.map(|(_, engine)| engine)
}

/// Returns the name of the engine that has written the store in `dir`, even if another program has added that engine.
pub fn identify(dir: &Path) -> Option<String> {
    added_engine(dir).or_else(|| built_in_engine(dir).map(str::to_owned))
}

/// Returns the directory for the files of an added engine, in the store or checkpoint `dir`.
pub fn subdirectory(dir: &Path, engine: &str) -> PathBuf {
    dir.join(format!("{PREFIX}{engine}"))
}

/// Returns the directory that has the engine's own files, in the store or checkpoint `dir`.
pub fn engine_files(dir: &Path) -> PathBuf {
    added_engine(dir).map_or_else(|| dir.to_owned(), |engine| subdirectory(dir, &engine))
}

/// Returns whether a program may add an engine with this name.
pub fn is_valid_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.len() <= 32 && name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(is_allowed)
}

fn added_engine(dir: &Path) -> Option<String> {
    let mut entries = std::fs::read_dir(dir).ok()?.flatten();
    let entry = entries.find(|entry| entry.file_name() != "lost+found")?;
    // With other files beside it, the directory is the work of an engine that `Member::start_on` was given.
    let is_alone = entries.all(|entry| entry.file_name() == "lost+found");
    let name = entry.file_name().to_str()?.strip_prefix(PREFIX)?.to_owned();
    (is_alone && is_valid_name(&name) && entry.path().is_dir()).then_some(name)
}
