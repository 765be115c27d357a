//! Files in the data directory that nothing depends on.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

pub(crate) fn read(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    // Opening a pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut contents = Vec::new();
    File::open(path)?.take(bytes_max).read_to_end(&mut contents)?;
    Ok(contents)
}

pub(crate) fn write(path: &Path, contents: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    // If this fails, so does the creation, which never follows a link.
    let _ = fs::remove_file(&unfinished);
    File::create_new(&unfinished)?.write_all(contents)?;
    // Not synced, like a log file: a failed sync would have to stop the member.
    fs::rename(&unfinished, path)
}
