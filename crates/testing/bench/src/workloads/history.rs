//! Reads that have to get past history: deleted keys, and changes since an old revision.

use super::fill;
use crate::Result;
use crate::client::caller::Caller;
use crate::client::grpc::method::{COMPACT, DELETE_RANGE, RANGE};
use crate::client::unary::{Plan, ResponseSummary};
use crate::keys::{END, Keys};
use crate::load::compactor;
use crate::load::runner::measure;
use crate::options::Options;
use crate::outcome::Outcome;
use model::pb::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, RangeRequest,
};
use prost::Message;

/// Reads the first key of a range of which all keys but the last were deleted, as the consumer of a queue does.
pub(super) fn behind_deleted(options: &Options, is_compacted: bool) -> Result<Outcome> {
    fill::filled(options)?;
    let keys = Keys::new(options);
    let mut caller = Caller::connect(&options.endpoints[0])?;
    let request = DeleteRangeRequest {
        key: keys.key(0).into(),
        range_end: keys.key(keys.count() - 1).into(),
        prev_kv: false,
    };
    caller.call::<DeleteRangeResponse>(DELETE_RANGE, &request)?;
    if is_compacted {
        // The deletions of the compacted revision itself stay, so another revision must follow them.
        fill::again(&Options {
            keys: 1,
            ..options.clone()
        })?;
        let first = DeleteRangeRequest {
            key: keys.key(0).into(),
            ..DeleteRangeRequest::default()
        };
        caller.call::<DeleteRangeResponse>(DELETE_RANGE, &first)?;
        let request = CompactionRequest {
            revision: compactor::revision(&mut caller)?,
            physical: true,
        };
        caller.call::<CompactionResponse>(COMPACT, &request)?;
    }
    repeat(
        options,
        &RangeRequest {
            limit: 1,
            ..all(&keys)
        },
    )
}

/// Counts all keys, or reads the first `--limit`, at a revision after which every key was written again, in the order
/// of `--pattern`.
pub(super) fn at_old_revision(options: &Options, count_only: bool) -> Result<Outcome> {
    fill::filled(options)?;
    let revision = compactor::revision(&mut Caller::connect(&options.endpoints[0])?)?;
    fill::again_in(options, options.pattern)?;
    let keys = Keys::new(options);
    let range_end = match count_only {
        true => END.into(),
        false => keys.key(options.limit.unwrap_or(1000)).into(),
    };
    repeat(
        options,
        &RangeRequest {
            revision,
            count_only,
            range_end,
            ..all(&keys)
        },
    )
}

fn all(keys: &Keys) -> RangeRequest {
    RangeRequest {
        key: keys.key(0).into(),
        range_end: END.into(),
        ..RangeRequest::default()
    }
}

/// Measures one request, which is sent again and again.
pub(super) fn repeat(options: &Options, request: &RangeRequest) -> Result<Outcome> {
    // A compaction would remove the history that is measured.
    let options = Options {
        compact_every: 0.0,
        ..options.clone()
    };
    measure(&options, &|_| Box::new(Repeat(request.encode_to_vec())))
}

/// Plan that sends one encoded request again and again.
struct Repeat(Vec<u8>);

impl Plan for Repeat {
    fn request(&mut self, _: u64, _: usize, body: &mut Vec<u8>) -> &'static str {
        body.extend_from_slice(&self.0);
        RANGE
    }

    fn on_response(&mut self, _: u64, _: usize, message: &[u8]) -> ResponseSummary {
        // The field `count`.
        ResponseSummary::one(crate::client::grpc::number(message, 4) as u64)
    }
}
