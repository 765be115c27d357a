//! Puts before and during a maintenance operation.

use super::{background, external, fill};
use crate::Result;
use crate::client::caller::Caller;
use crate::client::grpc::method::{COMPACT, DEFRAGMENT, SNAPSHOT};
use crate::load::compactor;
use crate::options::Options;
use crate::outcome::Outcome;
use model::pb::etcdserverpb::{
    CompactionRequest, CompactionResponse, DefragmentRequest, DefragmentResponse, SnapshotRequest,
};

/// Compacts all but the last revision. Every key has an older version to remove.
pub(super) fn compaction(options: &Options) -> Result<Outcome> {
    fill::filled(options)?;
    fill::again(options)?;
    during_puts(options, |caller| {
        let request = CompactionRequest {
            revision: compactor::revision(caller)?,
            physical: true,
        };
        caller.call::<CompactionResponse>(COMPACT, &request)?;
        Ok(0)
    })
}

/// Defragments the first endpoint.
pub(super) fn defragment(options: &Options) -> Result<Outcome> {
    fill::filled(options)?;
    during_puts(options, |caller| {
        caller.call::<DefragmentResponse>(DEFRAGMENT, &DefragmentRequest {})?;
        Ok(0)
    })
}

/// Receives a snapshot and discards it.
pub(super) fn snapshot(options: &Options) -> Result<Outcome> {
    fill::filled(options)?;
    during_puts(options, |caller| {
        let mut bytes = 0;
        caller.stream(SNAPSHOT, &SnapshotRequest {}, |message| bytes += message.len())?;
        Ok(bytes)
    })
}

/// Runs `--command`.
pub(super) fn during_command(options: &Options) -> Result<Outcome> {
    fill::filled(options)?;
    during_puts(options, |_| external::run_command(options).map(|_| 0))
}

/// Minimum duration of the phase with the operation. Puts that the operation delays can complete only after it, and
/// must count in this phase.
const LEAST_SECONDS: f64 = 1.0;

fn during_puts(options: &Options, act: impl FnOnce(&mut Caller) -> Result<usize>) -> Result<Outcome> {
    let mut caller = Caller::connect(&options.endpoints[0])?;
    let mut puts = background::puts(options)?;
    puts.warm_up(options.warmup)?;
    puts.phase("quiet", options.seconds)?;
    let (seconds, bytes) = puts.during("meanwhile", |puts| {
        let start = crate::clock::now();
        let bytes = act(&mut caller)?;
        let seconds = (crate::clock::now() - start) as f64 / 1e9;
        puts.wait("meanwhile", Some(crate::clock::seconds(LEAST_SECONDS)))?;
        Ok((seconds, bytes))
    })?;
    let mut outcome = puts.finish()?;
    outcome.figures.insert("seconds of the action".into(), seconds);
    if bytes > 0 {
        outcome.figures.insert("megabytes".into(), bytes as f64 / 1e6);
    }
    if let [quiet, meanwhile] = &outcome.phases[..] {
        let ratio = meanwhile.latency.p99 / quiet.latency.p99.max(f64::MIN_POSITIVE);
        outcome.figures.insert("p99 meanwhile / quiet".into(), ratio);
        let longest = meanwhile.latency.max.max(meanwhile.longest_failure);
        outcome.figures.insert("longest wait in ms".into(), longest);
        outcome
            .figures
            .insert("failed requests".into(), meanwhile.errors as f64);
    }
    Ok(outcome)
}
