//! Repeats a listing for a restore.

use crate::Result;
use crate::download::is_permanent;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ATTEMPTS_MAX: u32 = 4;
/// Pause after the first failed attempt. It doubles with each further one.
const BACKOFF: Duration = Duration::from_millis(250);
/// Time after which a listing that has failed twice is not repeated.
const PATIENCE: Duration = Duration::from_secs(15);

/// Repeats a listing. `object_store` does not repeat one whose response breaks off.
pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(attempt: impl Fn() -> F) -> Result<T> {
    let (started, mut failures) = (Instant::now(), 0);
    loop {
        let error = match attempt().await {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };
        failures += 1;
        if failures == ATTEMPTS_MAX || is_permanent(&error) || (failures > 1 && started.elapsed() > PATIENCE)
        {
            return Err(error);
        }
        sleep(BACKOFF * (1 << (failures - 1))).await;
    }
}
