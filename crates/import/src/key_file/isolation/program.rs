//! Finds the program that can be the parser.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

/// Names the running program even after its file has been replaced or deleted.
const OWN: &str = "/proc/self/exe";

static OWN_IS_PARSER: AtomicBool = AtomicBool::new(false);

/// Notes that the running program becomes the parser if it is asked to.
pub(super) fn use_own() {
    OWN_IS_PARSER.store(true, Ordering::Relaxed);
}

/// Returns the programs to try. A program that embeds a member is never among them unless it has agreed, because it could
/// do anything when it is run again.
pub(super) fn candidates() -> Vec<PathBuf> {
    let own = OWN_IS_PARSER.load(Ordering::Relaxed).then(|| OWN.into());
    let beside = std::env::current_exe()
        .ok()
        .and_then(|own| Some(own.parent()?.to_owned()));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = beside.into_iter().chain(std::env::split_paths(&path));
    // Also for our own program, which is only the dynamic loader if it was started through that.
    own.into_iter().chain(installed(directories)).collect()
}

/// Returns the programs named `quorate` in these directories, except for the running one.
pub(super) fn installed(directories: impl Iterator<Item = PathBuf>) -> impl Iterator<Item = PathBuf> {
    let identity = |path: &Path| {
        let file = path.metadata().ok().filter(|file| file.is_file())?;
        Some((file.dev(), file.ino()))
    };
    let own = identity(OWN.as_ref());
    directories
        .filter(|directory| directory.is_absolute())
        .map(|directory| directory.join("quorate"))
        .filter(move |program| {
            identity(program)
                .zip(own)
                .is_some_and(|(other, own)| other != own)
        })
}
