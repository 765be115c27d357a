//! Runs the `Guard` of a member: exchanges profiles with the other members, and stores what changes.

mod history_file;
mod initial_members;
mod listed_members;
mod polls;
mod promotion;
mod reports;

pub use initial_members::InitialMembersBug;
pub use promotion::{PromotionMarks, VoterSurvey};

use crate::Refusal;
use crate::data_dir::handoff::remove_force;
use crate::data_dir::new_member::{RESTORED_FROM, source_members};
use crate::divergence::{
    self, Absences, Conflict, Gate, Guard, History, Origin, Profile, Promotion, Rivals, Superseded,
    listed_digest, token_digest,
};
use crate::files::blocking::blocking;
use crate::files::{self, Disk, Layout};
use crate::founding::{self, Quorum, Record, Stage};
use crate::plan::HELD_BACK;
use crate::startup_state::CALLERS_MAX;
use crate::{Cause, Fault};
use crate::{Error, Network, Node, Settings};
use initial_members::ListedOthers;
use model::MemberId;
use polls::Round;
use reports::Reports;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// Interval of the guard's clock until the member has served.
const TICK: Duration = Duration::from_millis(50);

/// The state that the start has stored.
#[derive(Clone)]
pub(crate) struct Recorded {
    pub(crate) profile: Profile,
    pub(crate) history: History,
    pub(crate) absences: Absences,
}

/// Compares the history of a running member with that of the others.
pub struct Supervisor {
    layout: Layout,
    disk: Disk,
    network: Arc<dyn Network>,
    quorum: Quorum,
    campaigns_early: bool,
    initial: Recorded,
    /// Digest of `--initial-cluster`.
    listed: u32,
    random: u128,
    /// Time for which the start has listened for calls.
    listened: Duration,
    gate: Arc<Gate>,
    stage: (watch::Sender<Stage>, watch::Receiver<Stage>),
    may_serve: watch::Sender<bool>,
    listed_others: Option<ListedOthers>,
    /// Whether it is known that `listed_others` do not keep the member from serving.
    fits_list: watch::Sender<bool>,
    node: OnceLock<Arc<dyn Node>>,
    /// `None` until the log is replayed, and after a failure.
    state: Mutex<Option<State>>,
    /// Members whose requests were rejected since the last event.
    rejected: parking_lot::Mutex<BTreeSet<u64>>,
    changed: Notify,
    reports: Reports,
    history_file: history_file::HistoryFile,
    failure: watch::Sender<Option<Error>>,
}

struct State {
    guard: Guard,
    saved: (Record, History),
    began: Instant,
    /// The part of the profile whose changes peers get at once, and the number of these changes.
    announced: (Profile, u64),
    version: u64,
}

impl Supervisor {
    pub(crate) fn new(
        settings: &Settings,
        disk: Disk,
        network: Arc<dyn Network>,
        mut initial: Recorded,
        random: u128,
        listened: Duration,
    ) -> Supervisor {
        if let Some(details) = &mut initial.profile.details {
            details.token = Some(token_digest(&settings.token));
        }
        let listed_others = ListedOthers::of(settings, &initial.history);
        Supervisor {
            fits_list: watch::Sender::new(listed_others.is_none()),
            listed_others,
            reports: Reports::new(initial.absences.clone()),
            history_file: Default::default(),
            layout: settings.layout(),
            disk,
            network,
            quorum: initial_members::quorum(settings),
            campaigns_early: settings.campaigns_early,
            stage: watch::channel(initial.profile.record().stage),
            may_serve: watch::Sender::new(initial.history.has_served),
            initial,
            listed: listed_digest(&settings.initial_cluster),
            random,
            listened,
            gate: Arc::default(),
            node: OnceLock::new(),
            state: Mutex::default(),
            rejected: parking_lot::Mutex::default(),
            changed: Notify::new(),
            failure: watch::Sender::new(None),
        }
    }

    /// Exchanges profiles with the other members until the node stops. Must be called once, within a tokio runtime.
    pub fn spawn(self: &Arc<Self>, node: Arc<dyn Node>) {
        let _ = self.node.set(node.clone());
        if let Some(id) = self.stage().borrow().id() {
            node.set_founding(id.0);
        }
        let this = self.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = node.stopped() => {}
                () = this.run(&node) => {}
            }
        });
    }

    /// Returns the durable stage of the founding.
    pub fn stage(&self) -> &watch::Receiver<Stage> {
        &self.stage.1
    }

    /// Returns the last list of members that had this one before its start, or the list with which it has joined.
    pub fn members_at_start(&self) -> &[state_machine::membership::Member] {
        &self.initial.history.members
    }

    /// Returns the number with which this process identifies its requests.
    pub fn process(&self) -> u64 {
        self.initial
            .profile
            .details
            .as_ref()
            .map_or(0, |details| details.process)
    }

    /// Returns whether the request of a member of this cluster may pass. Earlier programs send neither stage nor process.
    pub fn accepts(&self, member: MemberId, stage: Option<Stage>, process: Option<u64>) -> bool {
        self.stage().borrow().accepts(stage) && self.admits(member, process)
    }

    /// Returns whether the requests of a process may pass, if its stage fits too.
    pub(crate) fn admits(&self, member: MemberId, process: Option<u64>) -> bool {
        self.gate.admits(member.0, process)
    }

    /// Returns whether the messages of a member must be dropped, even on an open connection.
    pub fn denies(&self, member: MemberId) -> bool {
        self.gate.denies(member.0)
    }

    /// Records a rejected request of a member with this cluster's ID.
    pub fn on_rejected_request(&self, member: MemberId) {
        let mut rejected = self.rejected.lock();
        if rejected.len() < CALLERS_MAX {
            rejected.insert(member.0);
        }
    }

    /// Handles the profile of another member, if there is one. Returns that of this member, unless it is not known yet.
    pub async fn exchange(&self, other: Option<Profile>) -> Option<Profile> {
        let updated = self.update(|guard, now| {
            if let Some(other) = other {
                guard.on_call(other, now);
            }
        });
        updated.await.map(|round| round.own)
    }

    /// Completes when the member may serve clients and write to the backup, as far as its history is concerned.
    pub async fn cleared(&self) {
        // The senders live as long as `self`.
        let _ = self.fits_list.subscribe().wait_for(|fits| *fits).await;
        let _ = self.may_serve.subscribe().wait_for(|may| *may).await;
    }

    /// Completes when the member must stop.
    pub async fn failed(&self) -> Error {
        let mut failure = self.failure.subscribe();
        let found = failure
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|failure| failure.clone());
        found.unwrap_or(Error::Removed)
    }

    /// Creates the guard after the replay. Before that, members that have started would seem not to have.
    async fn begin(&self, node: &dyn Node) -> Option<()> {
        let Recorded {
            profile: mut own,
            mut history,
            absences,
        } = self.initial.clone();
        let began = Instant::now().checked_sub(self.listened)?;
        node.replayed().await.then_some(())?;
        // The log has its entries now, and no other member has seen them yet.
        let removed = blocking(|| {
            Promotion::remove(&self.disk, &self.layout)?;
            remove_force(&self.disk, &self.layout)
        });
        if let Err(error) = removed {
            return self.fail(error.into());
        }
        let has_peers = node.view()?.cluster.members().len() > 1;
        if own.record().stage == Stage::New && history.lineage.base.is_none() && has_peers {
            match node.digest().await {
                Ok(digest) => history.lineage.base = Some(digest),
                Err(error) => {
                    let message = format!("cannot read the restored data: {error}");
                    return self.fail(Error::Fault(Fault::new(Cause::Damage, message)));
                }
            }
            own.details.as_mut()?.lineage.base = history.lineage.base;
        }
        if !history.has_served && matches!(history.origin, Origin::Restored | Origin::Backup) {
            history.descent.restored_from = source_members(&node.meta_row(RESTORED_FROM).unwrap_or_default());
        }
        let guard = Guard::new(
            own,
            history,
            absences,
            &node.view()?,
            self.quorum,
            self.random,
            self.gate.clone(),
        )
        .with_listed(self.listed);
        *self.state.lock().await = Some(State {
            announced: announced(&guard),
            guard,
            saved: (
                self.initial.profile.record().clone(),
                self.initial.history.clone(),
            ),
            began,
            version: 0,
        });
        Some(())
    }

    async fn run(self: &Arc<Self>, node: &Arc<dyn Node>) {
        if self.begin(&**node).await.is_none() {
            return;
        }
        // In a task of its own, so that a disk that hangs does not delay the exchange of profiles.
        let (this, stopping) = (self.clone(), node.clone());
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = stopping.stopped() => {}
                _ = this.failed() => {}
                () = this.keep_files() => {}
                () = this.raise_after_choices(&*stopping) => {}
            }
        });
        futures::join!(
            self.poll(&**node),
            self.check_listed_others(&**node),
            self.report_missing_members()
        );
    }

    /// Passes an event to the guard, and makes its state durable.
    async fn update(&self, event: impl FnOnce(&mut Guard, Duration)) -> Option<Round> {
        let node = self.node.get()?;
        let mut locked = self.state.lock().await;
        let state = locked.as_mut()?;
        let (before, was_held_back) = (state.guard.profile().record().stage, state.guard.is_held_back());
        state
            .guard
            .set_view(&node.view()?, &|member| node.is_connected(member));
        for member in std::mem::take(&mut *self.rejected.lock()) {
            state.guard.on_rejected_request(member, state.began.elapsed());
        }
        event(&mut state.guard, state.began.elapsed());
        // No await follows: a caller that disconnects must not cancel the step between a decision and its record.
        if let Err(error) = self.commit(state) {
            *locked = None;
            return self.fail(error);
        }
        state.guard.admit();
        let guard = &state.guard;
        if announced(guard) != state.announced {
            (state.announced, state.version) = (announced(guard), state.version + 1);
            self.changed.notify_one();
        }
        if guard.is_held_back() && !was_held_back {
            warn!(reason = HELD_BACK, "not bootstrapping a new cluster");
        }
        if guard.profile().record().stage != before {
            self.enter_stage(node, guard.profile().record(), before);
        }
        if guard.history().has_served {
            self.may_serve
                .send_if_modified(|may| !std::mem::replace(may, true));
        }
        Some(Round {
            has_rivals: self.reports.publish(guard, &**node),
            own: guard.profile().clone(),
            version: state.version,
            targets: guard.targets(),
            time_of_day: guard.time_of_day(),
        })
    }

    /// Stores what has changed. Fails if this member must stop.
    fn commit(&self, state: &mut State) -> Result<(), Error> {
        let (own, history) = (state.guard.profile(), state.guard.history());
        if let Some(conflict) = state.guard.conflict() {
            return Err(blocking(|| {
                yield_to(&conflict, own, state.guard.rivals(), &self.disk, &self.layout)
            }));
        }
        if *history != state.saved.1 {
            self.store_history(&state.saved.1, history)?;
            state.saved.1 = history.clone();
        }
        if *own.record() != state.saved.0 {
            blocking(|| founding::file::store(&self.disk, &self.layout, own.record()))?;
            state.saved.0 = own.record().clone();
        }
        Ok(())
    }

    fn fail<T>(&self, error: Error) -> Option<T> {
        self.failure.send_replace(Some(error));
        None
    }

    fn enter_stage(&self, node: &Arc<dyn Node>, record: &Record, before: Stage) {
        if let Some(id) = record.stage.id() {
            info!(founding = %id, "the cluster is bootstrapped");
            node.set_founding(id.0);
        }
        self.stage.0.send_replace(record.stage);
        // The first election has failed while the members were waiting. One of them repeats it once all are connected.
        if before == Stage::New && self.campaigns_early && record.promised.directory == record.directory {
            let node = node.clone();
            tokio::spawn(async move {
                sleep(2 * TICK).await;
                node.campaign();
            });
        }
    }
}

/// Records a conflict if it must outlast a restart. Returns the error with which the member stops.
pub(crate) fn yield_to(
    conflict: &Conflict,
    own: &Profile,
    rivals: Rivals,
    disk: &Disk,
    layout: &Layout,
) -> Error {
    let refusal = match conflict {
        Conflict::Removed => return Error::Removed,
        Conflict::Follows(_) => return Error::Restart,
        Conflict::Promoted(_) => Refusal::OldSite,
        Conflict::Copy(_) => Refusal::Copy,
        Conflict::Outvoted(_) if !own.record().is_empty() => Refusal::Outvoted,
        Conflict::LostDisk(_) | Conflict::Outvoted(_) => Refusal::UsedId,
        Conflict::Replaced(_) => Refusal::Replaced,
        Conflict::SecondCluster(_) => Refusal::Usurper,
        Conflict::Dropped(_) => Refusal::Dropped,
    };
    let mut message = conflict.explain(own, layout);
    if let Some(urls) = conflict.lasting_urls(own) {
        let (directory, urls) = (Some(own.record().directory), urls.to_vec());
        let superseded = Superseded {
            directory,
            urls,
            rivals: Some(rivals),
        };
        if let Err(error) = divergence::store(disk, &layout.superseded(), &superseded) {
            message = format!(
                "{message}. Do not start it before that, because this could not be recorded: {error}"
            );
        }
    }
    Error::Refused(refusal, message)
}

fn is_full(error: &files::Error) -> bool {
    matches!(error, files::Error::DiskFull(_))
}

/// Returns the profile without the parts that change all the time, and the term.
fn announced(guard: &Guard) -> (Profile, u64) {
    let mut own = guard.profile().clone();
    if let Some(details) = &mut own.details {
        (
            details.lineage,
            details.age_ms,
            details.usage,
            details.present,
            details.auth_revision,
        ) = Default::default();
    }
    (own, guard.term())
}
