//! Decides when a watch that requires a leader gives up. Has no clock.
//!
//! A restart looks like an outage at first: the member cannot be reached, and then has no leader for a moment. etcd's
//! clients never resume a watch that ends with `no leader`, so this error must wait until an election could have ended.

use model::Rejection;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// Time for which members must report that they have no leader.
const LEADERLESS_MAX: Duration = Duration::from_secs(5);
/// Time without any member after which clients are told to resume their watches, perhaps at another proxy.
const UNREACHABLE_MAX: Duration = Duration::from_secs(30);

/// The failed attempts of a watch since its last response.
#[derive(Default)]
pub(crate) struct Outage {
    began: Option<Instant>,
    /// The first and the last of a series of reports that there is no leader.
    leaderless: Option<(Instant, Instant)>,
}

impl Outage {
    /// Records a failed attempt. Returns the error for the clients if the watch must end.
    pub(crate) fn failed(&mut self, is_leaderless: bool, now: Instant) -> Option<Status> {
        let began = *self.began.get_or_insert(now);
        self.leaderless.take_if(|(_, last)| now - *last > LEADERLESS_MAX);
        if is_leaderless {
            let (first, last) = self.leaderless.get_or_insert((now, now));
            *last = now;
            return (now - *first >= LEADERLESS_MAX)
                .then(|| Status::unavailable(Rejection::NoLeader.message()));
        }
        (now - began >= UNREACHABLE_MAX).then(|| Status::unavailable("the proxy cannot reach the cluster"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second and the error with which a watch ends. Each second has `-` for a connection that fails, or `L`
    /// for a member without a leader.
    fn end(seconds: &str) -> Option<(u64, String)> {
        let (mut outage, start) = (Outage::default(), Instant::now());
        (0..).zip(seconds.chars()).find_map(|(second, failure)| {
            let error = outage.failed(failure == 'L', start + Duration::from_secs(second))?;
            Some((second, error.message().to_owned()))
        })
    }

    /// Fault: a restart ends the watch, or a cluster without a quorum never does.
    #[test]
    fn only_a_lasting_outage_ends_a_watch() {
        assert_eq!(end("L------------LLL"), None);
        assert_eq!(end("--L--L--L"), Some((8, "etcdserver: no leader".into())));
        let unreachable = end(&"-".repeat(40));
        assert_eq!(
            unreachable,
            Some((30, "the proxy cannot reach the cluster".into()))
        );
    }
}
