//! `snapshot save`

use crate::command::args::single;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::{bytes, format_duration, io_error};
use crate::manual::Page;
use crate::output::log;
use crate::print::Summary;
use crate::progress::{self, BYTES, Bar};
use clap::Subcommand;
use futures::StreamExt;
use serde_json::json;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::Instant;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "snapshot save",
    args: &[("FILE", "File to write")],
    examples: &[(
        "Back up a cluster from the most current of these members, and verify the snapshot",
        "quoratectl --endpoints=10.0.0.1:2379,10.0.0.2:2379 snapshot save backup.db\nquorateutl snapshot status backup.db",
    )],
}];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Save a snapshot of the store to a file
    Save { args: Vec<String> },
}

/// A snapshot ends with a checksum of this many bytes. The size of the rest is a multiple of `SECTOR_LEN`.
const CHECKSUM_LEN: u64 = 32;
const SECTOR_LEN: u64 = 512;
/// Bytes between two syncs. One sync of the whole file would stall the log of a member on the same disk.
const SYNC_BYTES: usize = 4 << 20;

pub(crate) async fn run(context: &Context, Command::Save { args }: Command) -> Result {
    let path = single(&args, "snapshot save expects one argument <filename>")?;
    let endpoint = super::snapshot_source::choose(context).await?;
    let part = format!("{path}.part");
    let saving = save(context, endpoint, path, &part);
    let saved = match context.timeout_given {
        false => saving.await,
        true => tokio::time::timeout(context.timeout, saving)
            .await
            .unwrap_or(Err(rpc_client::Error::Timeout.into())),
    };
    if saved.is_err() {
        // Best effort: the file may not exist.
        _ = std::fs::remove_file(&part);
    }
    let version = saved.map_err(Failure::into_interrupted)?;
    let mut text = format!("Snapshot saved at {path}\n");
    if !version.is_empty() {
        text += &format!("Server version {version}\n");
    }
    context.summarize(Summary::new(text, json!({"path": path, "version": version})))
}

/// Receives the snapshot into a file beside the target and renames it once it is complete and on disk.
async fn save(context: &Context, endpoint: &str, path: &str, part: &str) -> Result<String> {
    let failed = |error: io::Error| Failure::io(error);
    let client = context.client_of(endpoint).await?;
    // A file that was left there would keep its mode and its readers.
    _ = std::fs::remove_file(part);
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(part)
        .map_err(|error| {
            Failure::io(format!(
                "could not open {part} (open {part}: {})",
                io_error(&error)
            ))
        })?;
    log("info", "created temporary db file", &[("path", part)]);
    let begin = Instant::now();
    let preparing = "The member prepares the snapshot";
    let stream = progress::during(client.snapshot_with_warning(), preparing).await;
    let (mut stream, warning) = stream?;
    if let Some(warning) = warning {
        log("warn", &warning, &[("endpoint", endpoint)]);
    }
    log("info", "fetching snapshot", &[("endpoint", endpoint)]);
    let mut size = 0;
    let mut version = String::new();
    let receive = async {
        let bar = Bar::new("Fetching");
        let mut syncs = Syncs::default();
        while let Some(piece) = stream.next().await {
            let piece = piece.map_err(rpc_client::Error::from)?;
            if version.is_empty() {
                version = piece.version;
            }
            file.write_all(&piece.blob).map_err(failed)?;
            syncs.add(&file, piece.blob.len()).await.map_err(failed)?;
            size += piece.blob.len() as u64;
            bar.set(BYTES, size, size.saturating_add(piece.remaining_bytes));
        }
        syncs.wait().await.map_err(failed)
    };
    let received = receive.await;
    received.map_err(|failure| failure.map_message(|error| format!("could not write snapshot: {error}")))?;
    if size % SECTOR_LEN != CHECKSUM_LEN {
        return Err(Failure::io(format!("sha256 checksum not found [bytes: {size}]")));
    }
    crate::inherit_access(Path::new(path), &file);
    file.sync_all()
        .map_err(|error| Failure::io(format!("could not fsync snapshot: {error}")))?;
    drop(file);
    let took = format_duration(begin.elapsed());
    log(
        "info",
        "fetched snapshot",
        &[
            ("endpoint", endpoint),
            ("size", &bytes(size)),
            ("took", &took),
            ("etcd-version", &version),
        ],
    );
    std::fs::rename(part, path)
        .map_err(|error| Failure::io(format!("could not rename {part} to {path} ({error})")))?;
    // The rename is durable only after an fsync of the directory.
    support::fs::sync_parent(Path::new(path)).map_err(failed)?;
    log("info", "saved", &[("path", path)]);
    Ok(version)
}

/// Syncs a file in the background while it is written.
#[derive(Default)]
struct Syncs {
    unsynced_bytes: usize,
    running: Option<JoinHandle<io::Result<()>>>,
}

impl Syncs {
    /// Counts written bytes. Waits if the disk lags.
    async fn add(&mut self, file: &File, bytes: usize) -> io::Result<()> {
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes >= SYNC_BYTES {
            self.wait().await?;
            let file = file.try_clone()?;
            self.running = Some(spawn_blocking(move || file.sync_data()));
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// Returns the result of the last sync. A later sync would not report its error again.
    async fn wait(&mut self) -> io::Result<()> {
        match self.running.take() {
            Some(sync) => sync.await?,
            None => Ok(()),
        }
    }
}
