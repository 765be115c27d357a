//! Time from the start of a server to its first response.

use crate::client::caller::Caller;
use crate::client::grpc::method::RANGE;
use crate::clock::{self, SECOND};
use crate::keys::Keys;
use crate::options::Options;
use crate::outcome::{Outcome, Phase};
use crate::server::{Server, ServerStats};
use crate::stats::Tally;
use crate::{Error, Result};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse};
use std::time::Duration;

/// Interval between attempts to connect. The start time of a process has the same resolution.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Time after which the run fails.
const START_TIMEOUT: u64 = 600 * SECOND;

/// Waits until the first endpoint responds to a linearizable read. The time counts from the start of the first given
/// process, or from now. Resource usage counts from the start of the processes.
pub(super) fn run(options: &Options) -> Result<Outcome> {
    let server = Server::new(options);
    let begun = clock::now();
    let age = server.age().unwrap_or_default();
    let before = ServerStats {
        own_cpu: server.stats().own_cpu,
        ..ServerStats::default()
    };
    loop {
        match read(options) {
            Ok(()) => break,
            Err(error) if clock::now() - begun > START_TIMEOUT => return Err(error),
            Err(Error::Io(_) | Error::Rejected { .. }) => wait(),
            Err(error) => return Err(error),
        }
    }
    let took = age + clock::now() - begun;
    let mut tally = Tally::default();
    tally.latencies.record(took);
    Ok(Outcome {
        phases: vec![Phase::new("run", took, tally).with_server_stats(&before, &server.stats())],
        ..Outcome::default()
    })
}

fn read(options: &Options) -> Result<()> {
    let request = RangeRequest {
        key: Keys::new(options).key(0).into(),
        ..RangeRequest::default()
    };
    let mut caller = Caller::connect(&options.endpoints[0])?;
    caller.call::<RangeResponse>(RANGE, &request).map(drop)
}

#[expect(
    clippy::disallowed_methods,
    reason = "the server does not notify clients when it is ready"
)]
fn wait() {
    std::thread::sleep(RETRY_INTERVAL);
}
