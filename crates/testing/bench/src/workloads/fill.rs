//! Writing all keys.

use super::background;
use crate::client::caller::Caller;
use crate::client::grpc::method::{RANGE, TXN};
use crate::client::http2::Failure;
use crate::client::unary::{Plan, ResponseSummary};
use crate::keys::{END, Keys};
use crate::load::runner::{Job, LoadRunner, measure};
use crate::options::{Options, Pattern};
use crate::outcome::Outcome;
use crate::{Error, Result};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest};
use prost::Message;

const KEYS_PER_TXN: u64 = 100;
/// Steps of this length reach every key once, because it is larger than their number.
const PRIME: u64 = 2_654_435_761;

/// Writes all keys, even if they exist.
pub(super) fn run(options: &Options) -> Result<Outcome> {
    let options = Options {
        total: Some(options.keys.div_ceil(per_txn(options))),
        ..options.clone()
    };
    measure(&options, &|_| Box::new(Fill::new(&options)))
}

fn per_txn(options: &Options) -> u64 {
    options.limit.unwrap_or(KEYS_PER_TXN).max(1)
}

/// Writes the keys that reads expect, unless they exist.
pub(super) fn filled(options: &Options) -> Result<()> {
    if count(options)? == options.keys as i64 {
        return Ok(());
    }
    again(options)?;
    match count(options)? {
        count if count == options.keys as i64 => Ok(()),
        count => Err(Error::Precondition(format!(
            "the server has {count} keys instead of {}: start with an empty server, or use the same --keys and --key-size",
            options.keys
        ))),
    }
}

/// Writes all keys again.
pub(super) fn again(options: &Options) -> Result<()> {
    again_in(options, Pattern::Sequential)
}

/// Writes all keys again, scattered if the pattern is random.
pub(super) fn again_in(options: &Options, pattern: Pattern) -> Result<()> {
    let stride = if pattern == Pattern::Random { PRIME } else { 1 };
    let options = Options {
        limit: None,
        ..options.clone()
    };
    let job = Job {
        connections: 4,
        clients: 16,
        rate: None,
        total: Some(options.keys.div_ceil(KEYS_PER_TXN)),
        plan: &|_| {
            Box::new(Fill {
                stride,
                ..Fill::new(&options)
            })
        },
    };
    let mut runner = LoadRunner::start(&options, &job)?;
    runner.phase("fill", 0.0)?;
    background::fail_on_errors(runner.finish()?).map(drop)
}

fn count(options: &Options) -> Result<i64> {
    let request = RangeRequest {
        key: Keys::new(options).key(0).into(),
        range_end: END.into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let response: RangeResponse = Caller::connect(&options.endpoints[0])?.call(RANGE, &request)?;
    Ok(response.count)
}

/// Plan that writes a range of keys per operation: operation `number` begins at `number` times the size of a
/// transaction.
pub(super) struct Fill {
    keys: Keys,
    per_txn: u64,
    /// Distance from each key to the next.
    stride: u64,
}

impl Fill {
    pub(super) fn new(options: &Options) -> Fill {
        Fill {
            keys: Keys::new(options),
            per_txn: per_txn(options),
            stride: 1,
        }
    }
}

impl Plan for Fill {
    fn request(&mut self, number: u64, _: usize, body: &mut Vec<u8>) -> &'static str {
        let first = number * self.per_txn;
        let last = (first + self.per_txn).min(self.keys.count());
        let indexes = (first..last).map(|place| place * self.stride % self.keys.count());
        let puts = indexes.map(|index| RequestOp {
            request: Some(Request::RequestPut(PutRequest {
                key: self.keys.key(index).into(),
                value: self.keys.value(index).to_vec().into(),
                ..PutRequest::default()
            })),
        });
        let request = TxnRequest {
            success: puts.collect(),
            ..TxnRequest::default()
        };
        // Encoding into a vector does not fail.
        let _ = request.encode(body);
        TXN
    }

    fn on_response(&mut self, _: u64, _: usize, _: &[u8]) -> ResponseSummary {
        ResponseSummary {
            items: self.per_txn,
            ..ResponseSummary::one(0)
        }
    }

    fn fatal_error(&self, failure: &Failure) -> Option<Error> {
        failure.is_too_large().then(|| Error::TooLarge(failure.clone()))
    }
}
