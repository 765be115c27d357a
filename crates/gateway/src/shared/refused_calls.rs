//! Recognizes a refused call when its client repeats it here, which shows that the client has no other member.
//!
//! A new connection alone proves nothing: etcd's Go client connects to all its endpoints again and again.
//!
//! A call counts as repeated if it comes back with the same deadline and content. A client with several endpoints that
//! repeats a request without a deadline can look the same, and then waits as it would with etcd. A client that has come
//! back is disconnected again after five seconds, in case another of its endpoints has a leader by then.

use api::methods::Rpc;
use std::net::IpAddr;
use std::time::Duration;
use support::fair_table::FairQueue;
use tokio::time::Instant;

/// Time within which a call returns. gRPC pauses for one second after a failed connection, and for 1.6 after the next.
const RETURN_TIME: Duration = Duration::from_secs(5);

/// Difference between the deadlines of two attempts, which clients send as a remaining time.
const DEADLINE_JITTER: Duration = Duration::from_millis(200);

const CALLS_MAX: usize = 4096;

/// The properties of a call that stay the same when it is repeated.
#[derive(Clone, Copy)]
pub(crate) struct CallSignature {
    /// `None` for Unix sockets.
    pub(crate) address: Option<IpAddr>,
    pub(crate) method: Rpc,
    pub(crate) deadline: Option<Instant>,
    /// Hash of the request, if it has arrived in one piece at a member in trouble.
    pub(crate) digest: Option<u64>,
}

struct RefusedCall {
    call: CallSignature,
    time: Instant,
}

impl RefusedCall {
    fn is_repeated_by(&self, other: &CallSignature, now: Instant) -> bool {
        let call = &self.call;
        (call.address, call.method) == (other.address, other.method)
            && match (call.deadline, other.deadline) {
                (None, None) => call.digest == other.digest,
                (Some(first), Some(second)) => {
                    // A new call with the same timeout has a deadline that is later by the time since the refusal.
                    first.max(second) - first.min(second) <= DEADLINE_JITTER.min((now - self.time) / 2)
                        && call
                            .digest
                            .zip(other.digest)
                            .is_none_or(|(first, second)| first == second)
                }
                _ => false,
            }
    }
}

/// The calls that were refused a moment ago, oldest first.
pub(crate) struct RefusedCalls(FairQueue<Option<IpAddr>, RefusedCall>);

impl Default for RefusedCalls {
    fn default() -> RefusedCalls {
        RefusedCalls(FairQueue::new(CALLS_MAX))
    }
}

impl RefusedCalls {
    pub(crate) fn add(&mut self, call: CallSignature, now: Instant) {
        self.0.push(call.address, RefusedCall { call, time: now });
    }

    /// Returns whether a call on a connection that was `opened` later repeats a refused one, or `None` if no call from its
    /// address was refused.
    pub(crate) fn has_returned(&self, call: &CallSignature, opened: Instant, now: Instant) -> Option<bool> {
        let recent = self
            .0
            .of(&call.address)
            .rev()
            .take_while(|refused| now - refused.time <= RETURN_TIME);
        recent
            .filter(|refused| refused.time <= opened)
            .map(|refused| refused.is_repeated_by(call, now))
            .max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: a busy client with several addresses is kept, because its next call resembles the refused one.
    #[test]
    fn only_the_same_call_counts_as_a_return() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let call = |deadline: Option<u64>, digest| CallSignature {
            address: None,
            method: Rpc::Put,
            deadline: deadline.map(at),
            digest: Some(digest),
        };
        let mut refused = RefusedCalls::default();
        refused.add(call(Some(5000), 1), start);
        refused.add(call(None, 2), start);
        for (next, now, expected) in [
            (call(Some(5003), 1), 1100, Some(true)),
            (call(Some(6100), 1), 1100, Some(false)),
            (call(Some(5020), 1), 20, Some(false)),
            (call(Some(5000), 3), 1100, Some(false)),
            (call(None, 2), 1100, Some(true)),
            (call(None, 1), 1100, Some(false)),
            (call(None, 2), 6000, None),
        ] {
            assert_eq!(refused.has_returned(&next, at(now), at(now)), expected);
        }
    }
}
