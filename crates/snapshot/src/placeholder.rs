//! The text file that takes the place of etcd's database in a data directory of Quorate. etcd cannot open it, and
//! therefore does not start there.

use crate::Error;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Beginning of a placeholder. Stored data: later versions must recognize it.
pub const PLACEHOLDER_TEXT: &str = "This data directory belongs to Quorate. This file keeps etcd from starting on it.\n\
                                    Do not remove or replace it. To go back to etcd, run quorateutl revert.\n";

/// Returns whether a file is a placeholder.
pub fn is_placeholder(file: &File) -> io::Result<bool> {
    let mut begin = [0; PLACEHOLDER_TEXT.len()];
    match file.read_exact_at(&mut begin, 0) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| begin == PLACEHOLDER_TEXT.as_bytes()),
    }
}

/// Returns the error for reading `file` as a database, if it is a placeholder.
pub(crate) fn explain(file: &File) -> Option<Error> {
    let reason = "this file only marks a data directory of Quorate; save a snapshot from the running member, or create \
                  the database with quorateutl revert";
    is_placeholder(file)
        .ok()?
        .then(|| Error::Read(io::Error::other(reason)))
}
