// Two instances hold leases of ten seconds, and only one renews its own. Time is an argument, so nothing has to wait.

use quorate::lease::{Lessor, Options, Renewal};
use quorate::{LeaseId, Rejection};
use std::time::Duration;

const HEALTHY: LeaseId = LeaseId(1);
const CRASHED: LeaseId = LeaseId(2);

fn main() -> Result<(), Rejection> {
    let mut lessor = Lessor::new(Options::default());
    for (lease, key) in [(HEALTHY, "web/1"), (CRASHED, "web/2")] {
        lessor.grant(lease, 10)?;
        lessor.attach(lease, key.as_bytes())?;
    }
    // Only the leader tracks deadlines.
    lessor.promote(Duration::ZERO, Duration::ZERO);

    let renewal = lessor.renew(HEALTHY, Duration::from_secs(8));
    assert!(matches!(renewal, Renewal::Renewed { ttl: 10, .. }));

    let expired = lessor.expired(Duration::from_secs(12), 100);
    assert_eq!(expired, [CRASHED]);
    for lease in expired {
        // In a cluster, the leader proposes this, and every member applies it.
        for key in lessor.revoke(lease)? {
            println!("expired: {}", key.escape_ascii());
        }
    }
    Ok(())
}
