//! The parser's process.

use super::{FLAG, GREETING, confinement, program};
use crate::key_file::upload;
use bytes::Bytes;
use model::pb::quorate::attribution::v1::PreviewImportRequest;
use prost::Message;
use std::ffi::OsString;
use std::io::{self, Read, Write};

/// Becomes the parser and exits, if a member has started this process for that. Otherwise notes that members can do so.
pub fn enable_import_previews() {
    let mut args = std::env::args_os().skip(1);
    if args.next().is_none_or(|first| first != FLAG) {
        return program::use_own();
    }
    let result = run(args).inspect_err(|error| eprintln!("{FLAG}: {error}"));
    std::process::exit(result.is_err().into())
}

fn run(mut args: impl Iterator<Item = OsString>) -> io::Result<()> {
    let memory_bytes = args.next().and_then(|bytes| bytes.to_str()?.parse().ok());
    let (memory_bytes, temp_dir) = memory_bytes.zip(args.next()).ok_or(io::ErrorKind::InvalidInput)?;
    let files = confinement::enter(memory_bytes, temp_dir.as_ref())?;
    // This fails if the parent has died before it could take this process along.
    let mut out = io::stdout().lock();
    out.write_all(GREETING.as_bytes())?;
    out.flush()?;
    let mut request = Vec::new();
    io::stdin().read_to_end(&mut request)?;
    request.shrink_to_fit();
    upload::parse(
        &PreviewImportRequest::decode(Bytes::from(request))?,
        files,
        &mut out,
    )
}
