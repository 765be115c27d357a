//! Changes the storage engine at the start, because a container has no place for a command between its stop and its start.

use config::Config;
use std::process::Command;

/// Converts the store to the configured engine, if it has another one. An interrupted conversion starts over.
pub(super) fn convert(config: &Config) -> Result<(), String> {
    let Some((from, to)) = crate::pending_conversion(config) else {
        return Ok(());
    };
    tracing::info!(from, to, "the storage engine has changed; converting the store");
    // A process of its own can give up on an engine that waits for disk space.
    let mut command = Command::new("quorateutl");
    command.args(["convert", "--storage-backend", to, "--data-dir"]);
    command.arg(&config.data_dir);
    if let Some(dir) = &config.wal_dir {
        command.arg("--wal-dir").arg(dir);
    }
    let cause = match command.status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => format!("quorateutl has failed ({status}), see its message above"),
        Err(error) => format!("cannot run quorateutl: {error}"),
    };
    Err(format!(
        "cannot convert the store to {to}: {cause}. No data is lost; fix the cause, or set the storage backend back to {from}"
    ))
}
