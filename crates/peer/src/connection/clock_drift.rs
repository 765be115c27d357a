//! Compares the clocks of two members in each probe. Only tokens, certificates and the times of backups depend on them.

use model::MemberId;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tonic::metadata::MetadataMap;

/// Milliseconds since 1970 at which the response was made. Earlier versions do not send it.
const HEADER: &str = "quorate-time-ms";
/// Difference above which etcd warns.
const DRIFT_MAX: Duration = Duration::from_secs(1);

#[expect(clippy::disallowed_methods, reason = "the clocks themselves are compared")]
fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Adds the time of this member to a response.
pub(crate) fn stamp(response: &mut MetadataMap) {
    response.insert(HEADER, (now().as_millis() as u64).into());
}

/// Warns, in etcd's words, if a response that has just arrived shows another time than this member has.
pub(crate) fn check(peer: MemberId, response: &MetadataMap, rtt: Duration) {
    if let Some(drift) = drift(response, now(), rtt) {
        tracing::warn!("remote-peer-id" = %peer, "clock-drift" = ?drift, ?rtt, "prober found high clock drift");
    }
}

/// Returns the least difference that explains the response, if it is too large. A slow response is not a drift.
fn drift(response: &MetadataMap, now: Duration, rtt: Duration) -> Option<Duration> {
    let theirs = Duration::from_millis(response.get(HEADER)?.to_str().ok()?.parse().ok()?);
    let drift = theirs.abs_diff(theirs.clamp(now.saturating_sub(rtt), now));
    (drift > DRIFT_MAX).then_some(drift)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_time_outside_the_round_trip_is_a_drift() {
        let seconds = Duration::from_secs;
        let found = |theirs: u64| {
            let mut response = MetadataMap::new();
            response.insert(HEADER, (theirs * 1000).into());
            drift(&response, seconds(100), seconds(4))
        };
        assert_eq!(
            [90, 96, 101, 103].map(found),
            [Some(seconds(6)), None, None, Some(seconds(3))]
        );
        assert_eq!(drift(&MetadataMap::new(), seconds(100), seconds(0)), None);
    }
}
