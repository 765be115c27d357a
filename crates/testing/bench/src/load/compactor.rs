//! Compacts the history beside a load, as Kubernetes does: each time up to the revision of the time before.

use crate::client::caller::Caller;
use crate::client::grpc::method::{COMPACT, RANGE};
use crate::keys::END;
use crate::options::Options;
use crate::{Error, Result};
use model::pb::etcdserverpb::{CompactionRequest, CompactionResponse, RangeRequest, RangeResponse};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread::JoinHandle;
use std::time::Duration;

/// The thread that compacts.
pub(crate) struct Compactor {
    /// Ends the thread when it is dropped.
    stop: SyncSender<()>,
    thread: JoinHandle<Result<()>>,
}

impl Compactor {
    /// Returns `None` if the options ask for no compaction.
    pub(crate) fn start(options: &Options) -> Result<Option<Compactor>> {
        let Some(interval) = Duration::try_from_secs_f64(options.compact_every)
            .ok()
            .filter(|time| !time.is_zero())
        else {
            return Ok(None);
        };
        let mut caller = Caller::connect(&options.endpoints[0])?;
        let mut target = revision(&mut caller)?;
        let (stop, stopped) = mpsc::sync_channel(0);
        let thread = std::thread::Builder::new()
            .name("compactor".into())
            .spawn(move || {
                while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                    let next = revision(&mut caller)?;
                    let request = CompactionRequest {
                        revision: target,
                        physical: false,
                    };
                    match caller.call::<CompactionResponse>(COMPACT, &request) {
                        // Nothing was written since the last compaction.
                        Err(error) if error.to_string().contains("has been compacted") => {}
                        result => drop(result?),
                    }
                    target = next;
                }
                Ok(())
            })?;
        Ok(Some(Compactor { stop, thread }))
    }

    /// Ends the compactions. Fails if one of them has failed.
    pub(crate) fn finish(self) -> Result<()> {
        drop(self.stop);
        self.thread.join().map_err(|_| Error::Thread)?
    }
}

/// Returns the newest revision.
pub(crate) fn revision(caller: &mut Caller) -> Result<i64> {
    let request = RangeRequest {
        key: END.into(),
        ..RangeRequest::default()
    };
    let response: RangeResponse = caller.call(RANGE, &request)?;
    Ok(response.header.unwrap_or_default().revision)
}
