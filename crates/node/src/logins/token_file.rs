//! Reads and writes the file of [`state_machine::auth::SavedTokens`]. Without the file, clients only have to log in again.

use super::LoginState;
use super::token_exchange::TokenExchange;
use crate::state::core::Core;
use crate::state::shared::Shared;
use model::LogIndex;
use state_machine::auth::Moment;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use support::member_dir;

fn path(data_dir: &Path) -> PathBuf {
    member_dir::join(data_dir, member_dir::TOKENS)
}

/// Removes the file for good. Call before a forced recovery, which can lose revocations without leaving a trace of them.
pub(crate) fn discard(data_dir: &Path) -> io::Result<()> {
    let path = path(data_dir);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| support::fs::sync_parent(&path)),
    }
}

/// Reads the file. Call before the engine starts, with the store's applied index and the entries of the log.
pub(crate) fn load(node: &Shared, state: &LoginState, applied: LogIndex, log: &[wal::Entry]) {
    let Some(exchange) = &state.token_exchange else {
        return;
    };
    exchange
        .saved
        .replay_up_to(LogIndex(log.last().map_or(0, |entry| entry.index)));
    let log_from = |first: LogIndex| {
        let entries = log.iter().skip_while(move |entry| entry.index < first.0);
        entries.map(|entry| {
            let index = LogIndex(entry.index);
            let command = entry
                .is_normal()
                .then(|| state_machine::decode_entry(index, entry.data.clone()));
            (index, command.and_then(|decoded| Some(decoded.ok()??.request)))
        })
    };
    let store = (applied, node.state.auth().revision());
    match read(&path(&node.resources.data_dir)) {
        Ok(contents) => report(node, exchange.saved.load(&contents, store, log_from)),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => report(node, Err(error)),
    }
}

/// Accepts the saved tokens, unless that has happened. Call when this member has caught up with the cluster.
pub(super) fn recover(node: &Shared, exchange: &TokenExchange) {
    if let Some(result) = exchange.saved.recover(|| moment(node)) {
        report(node, result);
        exchange.progress.notify_waiters();
    }
}

/// Starts a write if one is due. It does not wait, because a slow disk must not hold up the sharing of tokens.
pub(super) fn save_if_due(node: &Core, exchange: &Arc<TokenExchange>) {
    let is_due = exchange
        .saved
        .is_due(node.state.auth().revision(), node.clock.now());
    if is_due
        && !node.is_stopping()
        && let Ok(mut has_failed) = Arc::clone(&exchange.writing).try_lock_owned()
    {
        let (node, exchange) = (Arc::clone(&node.shared), Arc::clone(exchange));
        tokio::task::spawn_blocking(move || save(&node, &exchange, &mut has_failed));
    }
}

/// Writes the file for the last time. Call after the engine has stopped.
pub(crate) async fn save_at_stop(node: &Core, state: &LoginState) {
    if let Some(exchange) = &state.token_exchange {
        let mut has_failed = Arc::clone(&exchange.writing).lock_owned().await;
        let (shared, exchange) = (Arc::clone(&node.shared), Arc::clone(exchange));
        let _ = node
            .blocking(move || save(&shared, &exchange, &mut has_failed))
            .await;
    }
}

fn save(node: &Shared, exchange: &TokenExchange, has_failed: &mut bool) {
    let Some(contents) = exchange.saved.save(|| moment(node)) else {
        return;
    };
    let path = path(&node.resources.data_dir);
    let unfinished = path.with_extension("unfinished");
    let result = create(&unfinished, &contents).and_then(|file| {
        // A power failure may keep the previous file, which is still true, but must not leave an empty one.
        if let Err(error) = file.sync_data() {
            let message = format!("failed to sync {}: {error}", unfinished.display());
            node.fail(startup::Fault::of(&error, message));
            return Ok(());
        }
        fs::rename(&unfinished, &path)
    });
    let had_failed = std::mem::replace(has_failed, result.is_err());
    if let (Err(error), false) = (result, had_failed) {
        tracing::warn!(
            file = %path.display(),
            %error,
            "cannot save the auth tokens; clients may have to log in again if all members restart"
        );
    }
}

fn moment(node: &Shared) -> Moment {
    let (mut lineage, _) = node.state.lineage(node.applied_index.get());
    // A restore can keep every entry that the file covers, and lose only a later revocation.
    lineage.founding = node.founding.get().copied();
    Moment {
        lineage,
        auth_revision: node.state.auth().revision(),
        time_of_day: node.clock.time_of_day(),
        now: node.clock.now(),
    }
}

fn report(node: &Shared, result: Result<(), impl std::fmt::Display>) {
    if let Err(reason) = result {
        tracing::warn!(
            file = %path(&node.resources.data_dir).display(),
            %reason,
            "ignoring the saved auth tokens; clients must log in again unless another member has their tokens"
        );
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a pipe would block.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    fs::read(path)
}

fn create(path: &Path, contents: &[u8]) -> io::Result<File> {
    // If this fails, so does the creation, which never follows a link.
    let _ = fs::remove_file(path);
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(contents)?;
    Ok(file)
}
