//! Targets for the destination of a continuous backup, to which any program with its credentials can write.

pub(crate) mod listing;
pub(crate) mod objects;
pub(crate) mod uploader;

use backup::Sealer;
use std::io::Write;

/// Returns an object with this content.
pub(crate) fn seal(path: &str, key: Option<&backup::Key>, content: &[u8]) -> Vec<u8> {
    let mut sealer = Sealer::new(Vec::new(), path, key).expect("memory does not fail");
    sealer.write_all(content).expect("memory does not fail");
    sealer.finish().expect("memory does not fail")
}
