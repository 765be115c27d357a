//! Disk space of an idle server, some time after a compaction.

use super::{fill, history};
use crate::Result;
use crate::client::caller::Caller;
use crate::client::grpc::method::{COMPACT, STATUS};
use crate::keys::Keys;
use crate::load::compactor;
use crate::options::Options;
use crate::outcome::Outcome;
use model::pb::etcdserverpb::{
    CompactionRequest, CompactionResponse, RangeRequest, StatusRequest, StatusResponse,
};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Gets per second during the wait.
const RATE: f64 = 100.0;

/// Compacts all history, waits for `--seconds` without writes, and compares `--data-dir` with the data in use.
pub(super) fn run(options: &Options) -> Result<Outcome> {
    // The newest revision may be compacted already.
    fill::again(&Options {
        keys: 1,
        ..options.clone()
    })?;
    let mut caller = Caller::connect(&options.endpoints[0])?;
    let request = CompactionRequest {
        revision: compactor::revision(&mut caller)?,
        physical: false,
    };
    caller.call::<CompactionResponse>(COMPACT, &request)?;
    let idle = Options {
        rate: Some(RATE),
        warmup: 0.0,
        ..options.clone()
    };
    let get = RangeRequest {
        key: Keys::new(options).key(0).into(),
        ..RangeRequest::default()
    };
    let mut outcome = history::repeat(&idle, &get)?;
    let status: StatusResponse = Caller::connect(&options.endpoints[0])?.call(STATUS, &StatusRequest {})?;
    let figures = &mut outcome.figures;
    figures.insert("MB in use".into(), status.db_size_in_use as f64 / 1e6);
    if let Some(directory) = &options.data_dir {
        figures.insert("MB on disk".into(), allocated_bytes(directory)? as f64 / 1e6);
    }
    Ok(outcome)
}

fn allocated_bytes(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        bytes += match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => allocated_bytes(&entry.path())?,
            Ok(metadata) => metadata.blocks() * 512,
            // The server has just removed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
    }
    Ok(bytes)
}
