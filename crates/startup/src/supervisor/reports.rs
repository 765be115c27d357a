//! Reports other histories, and keeps the files that no decision has to wait for.

use super::Supervisor;
use crate::divergence::{self, Absences, Guard, Kept, Problem, Rivals};
use crate::files::blocking::{blocking, yield_after_blocking};
use crate::{Node, StartBug};
use parking_lot::Mutex;
use serde::Serialize;
use std::path::Path;
use tokio::sync::{Notify, watch};
use tracing::{error, info, warn};

/// Interval at which a member with rivals describes them in its data directory, and looks there for a choice.
const RIVALS_INTERVAL_MS: u64 = 2000;

/// The last reported state.
pub(super) struct Reports {
    problem: Mutex<Problem>,
    /// A choice of the operator waits for a raise of the revision.
    kept: Notify,
    absences: (watch::Sender<Absences>, watch::Receiver<Absences>),
    rivals: (watch::Sender<Option<Rivals>>, watch::Receiver<Option<Rivals>>),
}

impl Reports {
    pub(crate) fn new(absences: Absences) -> Reports {
        Reports {
            problem: Mutex::default(),
            kept: Notify::new(),
            absences: watch::channel(absences),
            rivals: watch::channel(None),
        }
    }

    /// Passes on what has changed. Returns whether there are other histories.
    pub(crate) fn publish(&self, guard: &Guard, node: &dyn Node) -> bool {
        if guard.absences().is_ahead_of(&self.absences.1.borrow()) {
            self.absences.0.send_replace(guard.absences().clone());
        }
        let (problem, mut reported) = (guard.problem(), self.problem.lock());
        let has_rivals = !problem.urls.is_empty();
        let described_at = self.rivals.1.borrow().as_ref().map(|rivals| rivals.at_ms);
        if problem != *reported
            || described_at.is_some_and(|at| guard.time_of_day().abs_diff(at) >= RIVALS_INTERVAL_MS)
        {
            self.rivals.0.send_replace(has_rivals.then(|| guard.rivals()));
        }
        if problem != *reported {
            report(&problem, &reported, node);
            *reported = problem;
        }
        has_rivals
    }
}

fn report(problem: &Problem, before: &Problem, node: &dyn Node) {
    for url in problem.urls.difference(&before.urls) {
        error!(
            url,
            "diverged: peer has other data than this cluster, or has lost its data; exchanging nothing with it"
        );
    }
    let urls = Vec::from_iter(problem.urls.iter().cloned()).join(", ");
    if problem.is_split_brain && !before.is_split_brain {
        error!(
            urls,
            "split brain: this cluster and a diverged one both take writes; compare them with `quorateutl split-brain show`"
        );
    }
    if urls.is_empty() {
        info!("no peer has diverged any more");
    }
    let text = model::sentences::other_history(&urls, problem.is_split_brain);
    node.set_problem((!urls.is_empty()).then_some(text));
    node.set_diverged(problem.urls.len(), problem.is_split_brain);
}

impl Supervisor {
    /// Writes the files when they change, and reads the operator's choice. Never completes.
    pub(super) async fn keep_files(&self) {
        let (mut absences, mut rivals) = (self.reports.absences.1.clone(), self.reports.rivals.1.clone());
        self.read_choice().await;
        loop {
            yield_after_blocking().await;
            tokio::select! {
                biased;
                () = self.history_file.changed.notified() => {
                    if let Err(error) = self.write_history(true) {
                        self.fail::<()>(error);
                    }
                }
                _ = rivals.changed() => {
                    let rivals = rivals.borrow_and_update().clone();
                    self.replace(&self.layout.rivals(), rivals);
                    self.read_choice().await;
                }
                _ = absences.changed() => {
                    let absences = absences.borrow_and_update().clone();
                    self.replace(&self.layout.absences(), Some(absences));
                }
            }
        }
    }

    /// Raises the revision once for each choice of the operator, because clients of the discarded side have seen writes that
    /// this one lacks. Never completes.
    #[support::seeded_bugs::seeded_bug(StartBug::ChoiceKeepsRevision, node.raise_revision().await => ())]
    pub(super) async fn raise_after_choices(&self, node: &dyn Node) {
        loop {
            self.reports.kept.notified().await;
            let Some(own) = self.exchange(None).await else {
                continue;
            };
            let load = || blocking(|| Kept::load(&self.layout, own.record())).ok().flatten();
            let Some(mut kept) = load().filter(|kept| kept.awaits_raise) else {
                continue;
            };
            node.raise_revision().await;
            // The operator may have chosen again meanwhile.
            if load().as_ref() == Some(&kept) {
                kept.awaits_raise = false;
                if let Err(error) = blocking(|| kept.store(&self.disk, &self.layout)) {
                    warn!(%error, "cannot record that the revision was raised; the next start raises it again");
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Writes or removes a file. The member can serve without it, but an outdated one would be false evidence.
    fn replace(&self, path: &Path, value: Option<impl Serialize>) {
        let result = blocking(
            || match value.map(|value| divergence::store(&self.disk, path, &value)) {
                Some(Ok(())) => Ok(()),
                Some(failed) => self.disk.remove_file(path).and(failed),
                None => self.disk.remove_file(path),
            },
        );
        if let Err(error) = result {
            warn!(%error, "cannot record the state of the other members");
        }
    }

    async fn read_choice(&self) {
        let Some(own) = self.exchange(None).await else {
            return;
        };
        match blocking(|| Kept::load(&self.layout, own.record())) {
            Ok(Some(kept)) => {
                if kept.awaits_raise {
                    self.reports.kept.notify_one();
                }
                self.update(|guard, _| guard.on_kept(kept)).await;
            }
            Ok(None) => {}
            Err(error) => warn!(%error, "cannot read the choice of `quorateutl split-brain keep`"),
        }
    }
}
