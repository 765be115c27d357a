//! Repeats a listing for a restore.

use crate::Result;
use crate::destination::download::is_permanent;
use std::time::Duration;
use support::Backoff;
use tokio::time::{Instant, sleep};

const ATTEMPTS_MAX: u32 = 4;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::MAX);
/// Time after which a listing that has failed twice is not repeated.
const RETRY_TIME: Duration = Duration::from_secs(15);

/// Repeats a listing. `object_store` does not repeat one whose response breaks off.
pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(attempt: impl Fn() -> F) -> Result<T> {
    let (started, mut failures, mut backoff) = (Instant::now(), 0, BACKOFF);
    loop {
        let error = match attempt().await {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        failures += 1;
        if failures == ATTEMPTS_MAX
            || is_permanent(&error)
            || (failures > 1 && started.elapsed() > RETRY_TIME)
        {
            return Err(error);
        }
        sleep(backoff.pause()).await;
    }
}
