//! `rollback`
//!
//! The history can be compacted while the user is deciding, so `--to-revision` and `--to-time` save the old keys in
//! `TMPDIR` after a dry run, a declined prompt or a failed write. A large undo saves them before it begins, because in a
//! full store its own writes can push them out of the history, and deletes the file when it has finished.

use super::review::{Review, ReviewFlags};
use super::session::{self, BEFORE_RESTORE, OTHER_SOURCES, Session, failure, history_failure};
use super::{revisions, saved, time};
use crate::context::Context;
use crate::exit::{Cause, Failure, Result};
use crate::manual::Page;
use crate::progress::Counter;
use crate::{go, shell};
use bytes::Bytes;
use clap::Args;
use import::prefix::{Change, ChangeError, Pages, Revisions, Sorted, Sorter};
use model::KeyRange;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "rollback",
    args: &[(
        "[PREFIX]",
        "Prefix to roll back. With --change, only the keys under it are undone",
    )],
    examples: &[
        (
            "List recent changes under a prefix",
            "quoratectl rollback config/",
        ),
        (
            "Undo the change at revision 1234, and keep all later ones",
            "quoratectl rollback --change=1234",
        ),
        (
            "Undo all changes after revision 1234",
            "quoratectl rollback config/ --to-revision=1234",
        ),
        (
            "Undo the last ten minutes",
            "quoratectl rollback config/ --to-time=10m",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Roll back all keys instead of a prefix
    #[arg(long)]
    all: bool,
    /// Undo only the change that has this revision. Also takes a list such as 12-19,22
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["to_revision", "to_time"])]
    change: Option<Revisions>,
    /// Roll back to this revision
    #[arg(long, value_name = "REVISION")]
    to_revision: Option<i64>,
    /// Roll back to a time such as 2026-12-18T16:45:00Z (local time if it has no zone), or 10m ago
    #[arg(long, value_name = "TIME", value_parser = time::parse_past)]
    to_time: Option<i64>,
    #[command(flatten)]
    review: ReviewFlags,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let is_whole_change = flags.change.is_some() && flags.args.is_empty();
    let prefix = session::prefix(&flags.args, flags.all || is_whole_change)?;
    if let Some(named) = flags.change {
        return Session::run(context, move |session| {
            undo(session, &flags.review, prefix, &named)
        })
        .await;
    }
    let revision = match (flags.to_revision, flags.to_time) {
        (None, None) => return revisions::list(context, &prefix, flags.review.limit()).await,
        (Some(revision @ 1..), None) => revision,
        (Some(_), None) => return Err(Failure::arguments("--to-revision must be at least 1")),
        (None, Some(time_ms)) => time::revision_at(context, &prefix, time_ms).await?,
        (Some(_), Some(_)) => return Err(Failure::arguments("use either --to-revision or --to-time")),
    };
    Session::run(context, move |session| {
        roll_back(session, &flags.review, prefix, revision)
    })
    .await
}

fn undo(session: &mut Session, flags: &ReviewFlags, prefix: Bytes, named: &Revisions) -> Result {
    let change = Change::read(&mut session.cluster, named, &prefix, &std::env::temp_dir());
    let change = change.map_err(|error| match error {
        ChangeError::Run(error) => failure(error),
        ChangeError::BeforeRestore(_) => Failure::error(error).with_line(Some(BEFORE_RESTORE)),
        ChangeError::Compacted(_) | ChangeError::LostBeginning(_) => {
            Failure::error(error).with_line(Some(OTHER_SOURCES))
        }
        error => Failure::error(error),
    })?;
    if let Some(warning) = &change.warning {
        print_error!("Warning: {warning}");
    }
    let mut subject = format!("change {}", change.revisions.iter().next().unwrap_or(0));
    if let count @ 2.. = change.revisions.iter().count() {
        subject += &format!(" ({count} revisions)");
    }
    if !change.message.is_empty() {
        subject += &format!(", {},", go::quote(change.message.as_bytes()));
    }
    if !prefix.is_empty() {
        subject += &format!(" under {}", go::quote(&prefix));
    }
    session.say(&format!("Undoing {subject} will make these changes:"))?;
    let latest = session.revision(&change.range)?;
    let review = Review {
        flags,
        scope: flags.scope(change.range.clone(), latest, false),
        prefix,
        is_import: false,
    };
    review.undo(session, &change)
}

fn roll_back(session: &mut Session, flags: &ReviewFlags, prefix: Bytes, revision: i64) -> Result {
    let range = KeyRange::prefix(prefix.clone());
    let latest = session.revision(&range)?;
    if revision > latest {
        return Err(Failure::error(format!(
            "revision {revision} is in the future: the cluster is at revision {latest}"
        )));
    }
    // First of all, because the next compaction can remove the revision.
    let old = download(session, &range, revision)?;
    session.say(&format!(
        "Rolling back to revision {revision} will make these changes:"
    ))?;
    let review = Review {
        flags,
        scope: flags.scope(range, latest, true),
        prefix,
        is_import: false,
    };
    let is_done = review.run(session, &mut old.iter());
    // Importing the saved keys would make the very changes that were refused.
    let is_refused = is_done
        .as_ref()
        .is_err_and(|failure| matches!(failure.cause(), Some(Cause::DoubtfulPrefix)));
    if !matches!(is_done, Ok(true)) && !is_refused {
        match saved::keep(old.iter(), &review.prefix, &format!("revision-{revision}")) {
            Ok(path) => print_error!(
                "The old keys are saved in case revision {revision} gets compacted. Delete the file, or apply it with:\n  \
                 {} import {} --prune --replace-all{}",
                session.program,
                shell::quote(path.as_os_str().as_bytes()),
                if review.prefix.is_empty() {
                    " --all"
                } else if flags.exact_prefix {
                    " --exact-prefix"
                } else {
                    ""
                }
            ),
            Err(error) => print_error!("Warning: cannot save the keys of revision {revision}: {error}"),
        }
    }
    is_done.map(drop)
}

fn download(session: &mut Session, range: &KeyRange, revision: i64) -> Result<Sorted> {
    let mut pages = Pages::new(range, revision);
    let mut sorter = Sorter::new(&std::env::temp_dir());
    let mut counter = Counter::new("Reading", None);
    while let Some(kv) = pages
        .pop(&mut session.cluster)
        .map_err(|error| history_failure(error, revision))?
    {
        sorter.push(kv).map_err(failure)?;
        counter.add();
    }
    sorter.finish().map_err(failure)
}
