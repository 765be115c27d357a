//! The steps of a rollback or an import: preview, confirmation, writes, and the command that undoes them.
//!
//! A dry run never raises an alarm. etcd can only check write permissions in its log, so on etcd, a dry run by a user other
//! than `root` adds a few log entries that have no effect. etcd 3.5 doesn't report its quota, so the warning about the
//! quota is skipped there.

use super::saved;
use super::session::{Session, failure, keys};
use crate::confirmation::confirm;
use crate::exit::{Cause, Failure, Result};
use crate::go;
use crate::print::console::value_difference;
use crate::print::{self, Format};
use crate::progress::Counter;
use bytes::Bytes;
use clap::Args;
use import::prefix::{Action, Change, Difference, Kv, Neighbours, Plan, Revisions, Scope};
use model::{ChangeTag, KeyRange, Rejection};
use rpc_client::Outcome;
use serde_json::json;
use std::io::{self, IsTerminal};
use std::num::NonZeroUsize;

/// Keys with leases that the preview names. They must not crowd out the changes.
const LEASED_SHOWN: usize = 5;
const SHOWN_KEY_BYTES_MAX: usize = 4096;
const UNCHANGED: &str = "Nothing was changed.";

#[derive(Args, Debug)]
pub(super) struct ReviewFlags {
    /// Only show what would change
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Use the prefix as typed, even if it seems to lack a slash or to have one too many
    #[arg(long)]
    pub(super) exact_prefix: bool,
    /// Do not show values
    #[arg(long)]
    keys_only: bool,
    /// Number of changes to show, 0 for all
    #[arg(long, default_value_t = 20)]
    limit: usize,
    /// Maximum number of writes in one transaction. A lower limit of the servers is detected
    #[arg(long, value_name = "NUMBER", default_value = "128")]
    max_txn_ops: NonZeroUsize,
}

impl ReviewFlags {
    pub(super) fn limit(&self) -> usize {
        if self.limit == 0 { usize::MAX } else { self.limit }
    }

    pub(super) fn scope(&self, range: KeyRange, revision: i64, prune: bool) -> Scope {
        Scope {
            range,
            revision,
            prune,
            writes_max: self.max_txn_ops.get(),
            temp_dir: std::env::temp_dir(),
            message: String::new(),
        }
    }
}

/// Checks the argument of `--message`.
pub(super) fn parse_message(text: &str) -> std::result::Result<String, String> {
    match text.trim() {
        message if message.len() <= ChangeTag::MESSAGE_BYTES_MAX => Ok(message.to_owned()),
        message => Err(format!(
            "a message can have at most {} bytes, and this one has {}",
            ChangeTag::MESSAGE_BYTES_MAX,
            message.len()
        )),
    }
}

/// One rollback or import.
pub(super) struct Review<'a> {
    pub(crate) flags: &'a ReviewFlags,
    pub(crate) scope: Scope,
    /// The prefix that the user has named, which may be empty.
    pub(crate) prefix: Bytes,
    /// An import often runs in a pipeline, where nobody can answer, and whose log must not get the values.
    pub(crate) is_import: bool,
}

#[derive(Default)]
struct Summary {
    create: usize,
    change: usize,
    delete: usize,
    unchanged: usize,
    leased: usize,
    changed_again: usize,
    written: usize,
    undo_revision: Option<i64>,
    revisions: Revisions,
}

/// What the cluster is compared with.
enum Goal<'a> {
    Keys(&'a mut dyn Iterator<Item = io::Result<Kv>>),
    Undo(&'a Change),
}

impl Summary {
    /// Counts a key, and returns what will happen to it.
    fn add(&mut self, difference: &Difference<'_>) -> &'static str {
        let (count, verb) = match difference {
            Difference::Unchanged => (&mut self.unchanged, "keep"),
            Difference::Leased => (&mut self.leased, "skip"),
            Difference::ChangedAgain => (&mut self.changed_again, "keep"),
            Difference::Change { before: None, .. } => (&mut self.create, "create"),
            Difference::Change { after: None, .. } => (&mut self.delete, "delete"),
            Difference::Change { .. } => (&mut self.change, "change"),
        };
        *count += 1;
        verb
    }

    fn writes(&self) -> usize {
        self.create + self.change + self.delete
    }
}

/// Returns a key for the list of changes. A broken file can make megabytes of text one key.
fn show_key(key: &[u8]) -> String {
    match key.split_at_checked(SHOWN_KEY_BYTES_MAX) {
        Some((start, [_, ..])) => format!("{}...", go::quote(start)),
        _ => go::quote(key),
    }
}

impl Review<'_> {
    /// Returns whether the cluster has the wanted keys now, which after a dry run it may not.
    pub(super) fn run(
        &self,
        session: &mut Session,
        wanted: &mut dyn Iterator<Item = io::Result<Kv>>,
    ) -> Result<bool> {
        self.run_checked(session, wanted, &|_, _, _, _| Ok(()))
    }

    /// Like [`Review::run`]. `check` gets the plan, and the numbers of the keys that it deletes and keeps, and may object.
    pub(super) fn run_checked(
        &self,
        session: &mut Session,
        wanted: &mut dyn Iterator<Item = io::Result<Kv>>,
        check: &dyn Fn(&mut Session, &Plan, usize, usize) -> Result,
    ) -> Result<bool> {
        let summary = self.pursue(session, Goal::Keys(wanted), check)?;
        Ok(summary.written == summary.writes())
    }

    /// Undoes a change. Fails if that leaves some of it in place, apart from keys with leases beside others.
    pub(super) fn undo(&self, session: &mut Session, change: &Change) -> Result {
        let summary = self.pursue(session, Goal::Undo(change), &|_, _, _, _| Ok(()))?;
        if summary.changed_again > 0 {
            return Err(Failure::error(format!(
                "{} changed again and cannot be undone. Undo the later changes first, which `history KEY` shows",
                keys(summary.changed_again)
            )));
        }
        if summary.leased > 0 && summary.writes() + summary.unchanged == 0 {
            return Err(Failure::error(
                "this change cannot be undone, because all of its keys have or had a lease",
            ));
        }
        Ok(())
    }

    fn pursue(
        &self,
        session: &mut Session,
        wanted: Goal<'_>,
        check: &dyn Fn(&mut Session, &Plan, usize, usize) -> Result,
    ) -> Result<Summary> {
        let mut summary = Summary::default();
        let is_undo = matches!(wanted, Goal::Undo(_));
        let plan = self.compare(session, wanted, &mut summary)?;
        check(session, &plan, summary.delete, summary.change + summary.unchanged)
            .map_err(|refusal| refusal.with_line(Some(UNCHANGED)))?;
        self.announce(session, &plan, &summary)?;
        let mut result = self.rehearse(session, &plan);
        if result.is_ok() && plan.writes() > 0 && !self.flags.dry_run {
            result = self.confirm(&summary).and_then(|()| {
                let is_at_risk = !self.is_import && !plan.is_atomic();
                let copy = is_at_risk.then(|| saved::safeguard(&plan, &session.program));
                let result = self.apply(session, &plan, &mut summary);
                // After its failure, a rollback to a revision saves all keys of that revision.
                if let Some(path) = copy.flatten().filter(|_| result.is_ok() || !is_undo) {
                    _ = std::fs::remove_file(path);
                }
                result
            });
        }
        if session.printer.format != Format::Simple {
            let mut report = json!({
                "create": summary.create,
                "change": summary.change,
                "delete": summary.delete,
                "unchanged": summary.unchanged,
                "leased": summary.leased,
                "changed_again": summary.changed_again,
                "atomic": plan.is_atomic(),
                "written": summary.written,
                "undo_revision": summary.undo_revision,
                "undo_change": summary.revisions.bounds().map(|_| summary.revisions.to_string()),
            });
            if self.flags.dry_run {
                super::listing::add(&mut report, &plan, self.scope.revision)?;
            }
            session.printer.summarize(&print::Summary::data(report))?;
        }
        result.map(|()| summary)
    }

    fn compare(&self, session: &Session, wanted: Goal<'_>, summary: &mut Summary) -> Result<Plan> {
        let shows_values = !self.flags.keys_only && (self.flags.dry_run || !self.is_import);
        let mut counter = Counter::new("Comparing", None);
        let mut printed = Ok(());
        let mut neighbours = Neighbours::new(&self.prefix);
        let is_undo = matches!(wanted, Goal::Undo(_));
        let mut report = |key: &[u8], difference: Difference<'_>| {
            counter.add();
            let verb = summary.add(&difference);
            let is_unnamed =
                matches!(difference, Difference::Change { after, .. } if after.is_none() || !self.is_import);
            neighbours.add(key, is_unnamed);
            let detail = match difference {
                Difference::Leased if summary.leased <= LEASED_SHOWN || self.flags.limit == 0 => {
                    " (lease)".to_owned()
                }
                Difference::ChangedAgain if summary.changed_again <= self.flags.limit() => {
                    " (changed again)".to_owned()
                }
                Difference::Change { .. } if summary.writes() > self.flags.limit() => return,
                Difference::Change { before, after } if shows_values => {
                    format!("\n{}", value_difference(before, after))
                }
                Difference::Change { .. } => String::new(),
                _ => return,
            };
            if printed.is_ok() {
                counter.hide();
                printed = session.say(&format!(
                    "{verb} {}{}",
                    show_key(key),
                    detail.trim_end_matches('\n')
                ));
            }
        };
        let cluster = &mut session.cluster.clone();
        let plan = match wanted {
            Goal::Keys(keys) => Plan::new(keys, &self.scope, cluster, &mut report),
            Goal::Undo(change) => Plan::undo(change, &self.scope, cluster, &mut report),
        };
        let plan = plan.map_err(failure)?;
        if !self.flags.exact_prefix && !is_undo {
            neighbours.check().map_err(|doubt| {
                Failure::error(doubt)
                    .because(Cause::DoubtfulPrefix)
                    .with_line(Some(UNCHANGED))
            })?;
        }
        printed.map(|()| plan)
    }

    /// Makes sure that the writes will not be refused halfway, or after a dry run has approved them.
    fn rehearse(&self, session: &mut Session, plan: &Plan) -> Result {
        match plan.rehearse(&mut session.cluster) {
            // Pipelines preview a pull request as a user that can only read.
            Err(error)
                if self.flags.dry_run
                    && error.rejection() == Some(Rejection::PermissionDenied)
                    && plan.is_read_only(&mut session.cluster) =>
            {
                print_error!(
                    "Warning: you may only read these keys, so you cannot apply these changes yourself."
                );
                Ok(())
            }
            Err(error) => Err(failure(error).with_line(Some(UNCHANGED))),
            Ok(warnings) => {
                warnings
                    .iter()
                    .for_each(|warning| print_error!("Warning: {warning}"));
                Ok(())
            }
        }
    }

    fn announce(&self, session: &Session, plan: &Plan, summary: &Summary) -> Result {
        let Summary {
            create,
            change,
            delete,
            unchanged,
            leased,
            ..
        } = *summary;
        let beyond_limit = |count: usize| count.saturating_sub(self.flags.limit());
        if let hidden @ 1.. = beyond_limit(plan.writes()) + beyond_limit(summary.changed_again) {
            session.say(&format!("... and {hidden} more (--limit=0 shows all)"))?;
        }
        session.say(&format!(
            "{create} to create, {change} to change, {delete} to delete, {unchanged} unchanged."
        ))?;
        if leased > 0 {
            session.say(&format!(
                "Skipping {} with a lease. See docs/apps/undo.md#keys-with-leases",
                keys(leased)
            ))?;
        }
        if summary.changed_again > 0 {
            session.say(&format!(
                "Keeping {} that changed again.",
                keys(summary.changed_again)
            ))?;
        }
        if plan.writes() == 0 {
            return session.say("There is nothing to change.");
        }
        session.say(if plan.is_atomic() {
            "This is atomic: all keys change in one transaction."
        } else {
            "This is not atomic: it needs several transactions, and clients will see the states in between."
        })?;
        if self.flags.dry_run {
            session.say("This was a dry run. Nothing was changed.")?;
        }
        Ok(())
    }

    fn confirm(&self, summary: &Summary) -> Result {
        let is_terminal = io::stdin().is_terminal();
        if self.flags.yes || (self.is_import && (summary.delete == 0 || !is_terminal)) {
            return Ok(());
        }
        if confirm("Apply these changes?")? {
            return Ok(());
        }
        Err(Failure::error(
            "not confirmed, so nothing was changed. Answer y, or add --yes",
        ))
    }

    fn apply(&self, session: &mut Session, plan: &Plan, summary: &mut Summary) -> Result {
        // Not the revision of the preview: an undo must keep what others wrote while the user was reading.
        let revision = session.revision(&self.scope.range)?;
        if !plan.is_atomic() {
            session.say("If this is interrupted, run it again, or use `rollback` to find and undo it.")?;
        }
        let mut counter = Counter::new("Writing", Some(plan.writes()));
        let mut conflicts = 0;
        let result = plan.apply(
            &mut session.cluster,
            &mut summary.revisions,
            &mut |action, key| {
                counter.add();
                if action != Action::Conflict {
                    summary.written += 1;
                    return;
                }
                conflicts += 1;
                if !plan.is_atomic() && conflicts <= self.flags.limit() {
                    counter.hide();
                    print_error!("conflict {}", show_key(key));
                }
            },
        );
        counter.hide();
        let last_write = session.cluster.client.last_write();
        let is_unknown = matches!(result, Err(import::prefix::RunError::Cluster(_)))
            && last_write != Some(Outcome::NotApplied);
        if is_unknown {
            session.say(
                "The last transaction may have been applied too. A new run shows what is left. Before you undo this on \
                 etcd, look for that revision in the list of `rollback`.",
            )?;
        }
        if summary.written > 0 || is_unknown {
            summary.undo_revision = Some(revision);
            let count = format!("Changed {} of {}.", summary.written, keys(plan.writes()));
            if summary.written == 0 {
                session.say(&count)?;
            } else {
                let prefixes = plan.undo_prefixes(&self.prefix);
                let undo = (session.cluster).undo_commands(&session.program, &summary.revisions, &prefixes);
                session.say(&format!("{count} To undo this, run:\n{undo}"))?;
            }
        } else {
            session.say(UNCHANGED)?;
        }
        result.map_err(failure)?;
        if conflicts > 0 {
            return Err(Failure::error(
                "another client changed some of these keys after the preview, and its writes were kept. Run the \
                 command again to compare with them",
            ));
        }
        Ok(())
    }
}
