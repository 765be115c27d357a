//! Expiry of many leases at the same time.

use crate::client::caller::Caller;
use crate::client::grpc::method::{LEASE_GRANT, PUT, RANGE};
use crate::client::unary::{Plan, ResponseSummary};
use crate::clock::{self, SECOND};
use crate::load::runner::{Job, LoadRunner};
use crate::options::Options;
use crate::outcome::Outcome;
use crate::workloads::background;
use crate::{Error, Result};
use model::pb::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, RangeResponse};
use prost::Message;
use std::collections::HashSet;

/// Interval of counting the remaining keys.
const POLL_INTERVAL: u64 = SECOND / 20;

/// Time after the last lease should have expired until the run fails.
const EXPIRY_TIMEOUT: u64 = 300 * SECOND;

/// Grants the leases with one key each. Measures puts while the leases exist, and from the first expiry until all keys
/// are deleted.
pub(crate) fn run(options: &Options) -> Result<Outcome> {
    let job = Job {
        connections: 8,
        clients: 256,
        rate: None,
        total: Some(options.leases),
        plan: &|_| {
            Box::new(Attach {
                ttl: options.ttl,
                granted: HashSet::new(),
            })
        },
    };
    let start = clock::now();
    let mut grants = LoadRunner::start(options, &job)?;
    grants.phase("grant and put", 0.0)?;
    let granted = clock::now();
    let mut outcome = background::fail_on_errors(grants.finish()?)?;
    outcome.hash = None;

    let ttl = clock::seconds(options.ttl as f64);
    if granted - start >= ttl {
        return Err(Error::Precondition(format!(
            "granting took {} s, longer than --ttl: the first leases are gone before the last",
            (granted - start) / SECOND
        )));
    }
    let mut puts = background::puts(options)?;
    puts.during("quiet", |puts| {
        puts.wait("leases live", Some(start + ttl - granted))
    })?;
    let mut caller = Caller::connect(&options.endpoints[0])?;
    let expired = puts.during("expiry", |puts| {
        loop {
            let now = clock::now();
            if count(&mut caller)? == 0 {
                return Ok(now);
            }
            if now > granted + ttl + EXPIRY_TIMEOUT {
                return Err(Error::Precondition(
                    "leases are left five minutes after the last should have gone".into(),
                ));
            }
            puts.wait("leases run out", Some(POLL_INTERVAL))?;
        }
    })?;
    outcome.phases.extend(puts.finish()?.phases);
    let seconds = |nanos: u64| nanos as f64 / SECOND as f64;
    let late = "seconds until all were gone after the last was due";
    outcome
        .figures
        .insert(late.into(), seconds(expired.saturating_sub(granted + ttl)));
    outcome
        .figures
        .insert("seconds of granting".into(), seconds(granted - start));
    Ok(outcome)
}

fn count(caller: &mut Caller) -> Result<i64> {
    let request = RangeRequest {
        key: "leased/".into(),
        range_end: "leased0".into(),
        count_only: true,
        ..RangeRequest::default()
    };
    Ok(caller.call::<RangeResponse>(RANGE, &request)?.count)
}

/// Grants lease `number`, then attaches a key to it.
struct Attach {
    ttl: i64,
    /// Clients whose lease is granted, but whose key is not written yet.
    granted: HashSet<usize>,
}

/// Returns the ID of a lease, outside the range that servers choose.
fn id(number: u64) -> i64 {
    0x1ea5_0000_0000 + number as i64
}

impl Plan for Attach {
    fn request(&mut self, number: u64, client: usize, body: &mut Vec<u8>) -> &'static str {
        // Encoding into a vector does not fail.
        if self.granted.contains(&client) {
            let request = PutRequest {
                key: format!("leased/{number:09}").into(),
                value: "leased".into(),
                lease: id(number),
                ..PutRequest::default()
            };
            let _ = request.encode(body);
            return PUT;
        }
        let request = LeaseGrantRequest {
            ttl: self.ttl,
            id: id(number),
        };
        let _ = request.encode(body);
        LEASE_GRANT
    }

    fn on_response(&mut self, _: u64, client: usize, _: &[u8]) -> ResponseSummary {
        let put = self.granted.remove(&client);
        if !put {
            self.granted.insert(client);
        }
        ResponseSummary {
            hash: 0,
            items: u64::from(put),
            more: !put,
        }
    }
}
