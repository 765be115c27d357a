//! The connection, the prefix argument and the errors that these commands share.

use crate::blocking::BlockingClient;
use crate::command::args::to_bytes;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::print::{Printer, counted};
use crate::undo;
use bytes::Bytes;
use import::prefix::{CallError, Cluster, Error, RunError};
use model::{KeyRange, Rejection};
use rpc_client::pb::etcdserverpb::RangeRequest;
use std::ffi::OsString;

/// Where to find keys whose history is gone.
pub(super) const OTHER_SOURCES: &str = "Older values may still be in one of these (see docs/apps/undo.md#after-a-compaction):\n  \
    an export:             quoratectl import FILE\n  \
    a snapshot:            quorateutl backup restore-prefix PREFIX --from FILE\n  \
    the continuous backup: quorateutl backup restore-prefix PREFIX --from URL --to-time TIME";

/// How to reach changes that a watch cannot replay, because a restore has made all watchers list again.
pub(super) const BEFORE_RESTORE: &str = "Changes from before a restore can't be undone one by one. To return to a revision from that time:\n  \
    quoratectl history --prefix PREFIX\n  \
    quoratectl rollback PREFIX --to-revision REVISION";

/// What a command needs on its own thread.
pub(super) struct Session {
    pub(crate) cluster: BlockingClient,
    /// See [`crate::shell::program`].
    pub(crate) program: String,
    pub(crate) printer: Printer,
}

impl Session {
    /// Runs `work` on a thread that may block, while this one keeps the connection alive.
    pub(super) async fn run(
        context: &Context,
        work: impl FnOnce(&mut Session) -> Result + Send + 'static,
    ) -> Result {
        let mut session = Session {
            printer: context.printer,
            cluster: BlockingClient::new(context.bulk_client().await?, tokio::runtime::Handle::current()),
            program: context.program.clone(),
        };
        tokio::task::spawn_blocking(move || {
            work(&mut session).map_err(|failure| session.cluster.add_cause(failure))
        })
        .await
        .map_err(Failure::error)?
    }

    /// Returns the cluster's current revision.
    pub(super) fn revision(&mut self, range: &KeyRange) -> Result<i64> {
        let response = self.cluster.range(probe(range)).map_err(Failure::error)?;
        Ok(crate::context::revision(&response.header))
    }

    /// See [`Printer::say`].
    pub(super) fn say(&self, line: &str) -> Result {
        Ok(self.printer.say(line)?)
    }
}

/// Returns the cheapest request for the current revision that a reader of `range` is allowed to send.
pub(super) fn probe(range: &KeyRange) -> RangeRequest {
    RangeRequest {
        key: range.start().clone(),
        count_only: true,
        ..RangeRequest::default()
    }
}

/// Returns the prefix argument. An unset shell variable must not select all keys.
pub(super) fn prefix(args: &[OsString], all: bool) -> Result<Bytes> {
    match args {
        [] if all => Ok(Bytes::new()),
        [prefix] if !all && !prefix.is_empty() => Ok(to_bytes(prefix)),
        _ => Err(Failure::arguments(
            "this command needs either one prefix that is not empty, or --all for all keys",
        )),
    }
}

/// Returns the command that returns a prefix to a revision.
pub(super) fn rollback_command(program: &str, prefix: &[u8], revision: i64) -> String {
    let flags = format!("--to-revision {revision}");
    undo::rollback(program, prefix, &flags).unwrap_or_else(|| format!("{program} rollback --all {flags}"))
}

/// Returns a number of keys in words.
pub(super) fn keys(count: usize) -> String {
    counted(count, "key")
}

/// Converts the error of a read at a revision that the user has chosen.
pub(super) fn history_failure(error: Error, revision: i64) -> Failure {
    match error {
        Error::Call {
            source: CallError::Rejected(Rejection::Compacted),
            ..
        } => Failure::error(format!("revision {revision} has been compacted\n{OTHER_SOURCES}")),
        error => failure(error),
    }
}

pub(super) fn failure(error: impl Into<RunError>) -> Failure {
    let error = error.into();
    let advice = match &error {
        RunError::Spool(_) => {
            return Failure::io(format!("{error}\nSet TMPDIR to a directory with enough space."));
        }
        // By its text, because it need not be a certain rejection: etcd can apply the write that exceeds its quota.
        RunError::Cluster(Error::Call { source, .. })
            if source.to_string() == Rejection::NoSpace.message() =>
        {
            Some(
                "If you have freed space, clear the alarm with `quoratectl alarm disarm`, and run this again. Don't compact \
             before a rollback, which needs the history.",
            )
        }
        RunError::Cluster(Error::Call {
            source: CallError::Rejected(rejection),
            ..
        }) => match rejection {
            Rejection::Compacted => Some("A compaction interrupted the command. Run it again."),
            Rejection::TooManyOps => Some("Set --max-txn-ops to the lowest limit of the servers."),
            Rejection::RequestTooLarge => Some(
                "A value, or a transaction of several, exceeds max-request-bytes on the servers (1.5 MiB by default). \
                     Raise that, split the value, or lower --max-txn-ops.",
            ),
            _ => None,
        },
        RunError::Cluster(_) => None,
    };
    Failure::error(error).with_line(advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: an undo in a full store fails without advice, and the user compacts the history that it needs.
    #[test]
    fn a_full_store_is_told_to_keep_its_history() {
        let error = import::prefix::call_error(
            &"a".into(),
            CallError::Failed("etcdserver: mvcc: database space exceeded".into()),
        );
        let text = format!("{:?}", failure(error));
        assert!(
            text.contains("alarm disarm") && text.contains("Don't compact"),
            "{text}"
        );
    }
}
