//! Writes a report while holding a lock, so that only one program writes it at a time.
//!
//! lock NAME SECONDS

use quorate_client::Client;
use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, seconds] = &arguments[..] else {
        return Err("usage: lock NAME SECONDS".into());
    };
    let duration = Duration::try_from_secs_f64(seconds.parse()?)?;

    let guard = Client::from_env().await?.lock("locks/report").await?;
    println!("{name}: has the lock, token {}", guard.fencing_token());
    // The work is stopped before the lease can expire, and the write happens only if the lock is still held.
    guard.run(tokio::time::sleep(duration)).await?;
    guard.put("report", format!("written by {name}")).await?;
    println!("{name}: report written");
    Ok(())
}
