//! Waiting for a condition.

use std::future::Future;
use std::time::Duration;

/// Retries until `attempt` succeeds. Panics with the last error after `within`.
pub async fn eventually<T, F: Future<Output = anyhow::Result<T>>>(
    within: Duration,
    mut attempt: impl FnMut() -> F,
) -> T {
    let deadline = tokio::time::Instant::now() + within;
    let mut last = None;
    loop {
        match tokio::time::timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return value,
            Ok(Err(error)) if tokio::time::Instant::now() >= deadline => {
                panic!("no success within {within:?}: {error:#}")
            }
            Ok(Err(error)) => last = Some(error),
            Err(_) => panic!("no response within {within:?}; previous error: {last:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
