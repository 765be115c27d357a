//! `hashkv`

use super::must_exist;
use crate::cli;
use crate::directory::{Directory, open_database};
use crate::{Result, print, progress};
use ctl::Failure;
use ctl::print::Summary;
use model::Revision;
use std::path::Path;
use std::time::Duration;
use storage_engines::Engines;

pub(crate) fn run(flags: &cli::HashKv, timeout: Duration, engines: Engines) -> Result<Summary> {
    let [path] = &flags.args[..] else {
        return Err(Failure::error(format!(
            "accepts 1 arg(s), received {}",
            flags.args.len()
        )));
    };
    must_exist(path)?;
    let hash = hash(path, Revision(flags.rev), timeout, engines)?;
    Ok(print::hash_kv(&hash))
}

fn hash(path: &Path, revision: Revision, timeout: Duration, engines: Engines) -> Result<mvcc::HashKv> {
    let file = match path.is_dir() {
        false => path.to_owned(),
        true => match Directory::find(path, engines)? {
            Directory::Etcd { database } => database,
            Directory::Quorate(store) => {
                return store.read(timeout, |backend| {
                    let (store, _) =
                        mvcc::Store::open(backend, mvcc::Options::default()).map_err(Failure::error)?;
                    store.hash_kv(revision).map_err(to_failure)
                });
            }
        },
    };
    let database = open_database(&file, timeout)?.with_progress(progress::bar("hashing"));
    database.hash_kv(revision).map_err(|error| match error {
        snapshot::Error::Keys(error) => to_failure(error),
        error => Failure::error(error),
    })
}

/// Converts an error to etcdutl's message, which lacks the prefix of a server's.
fn to_failure(error: mvcc::Error) -> Failure {
    use model::Rejection::{Compacted, FutureRevision};
    match error {
        mvcc::Error::Rejected(Compacted) => Failure::error(Compacted.bare_message()),
        mvcc::Error::Rejected(FutureRevision) => Failure::error(FutureRevision.bare_message()),
        error => Failure::error(error),
    }
}
