//! The part of a running member in the promotion of a standby: its checks and its beginning, and the marks in the backup.
//!
//! A promotion is a forced recovery whose log entries raise the revision and keep the other replicas. It copies no data,
//! and `state_machine::lineage::compare` decides which replicas may follow. The backup doesn't receive the entry that raises the revision,
//! and takes a new base snapshot instead. A replica may have applied every entry in its log, so one that is ahead can't
//! follow. A forced promotion therefore freezes all logs before it compares them.

use super::{Supervisor, TICK};
use crate::divergence::promotion::has_quorum;
use crate::divergence::{Profile, Promotion, overlap};
use crate::files::blocking::blocking;
use crate::founding::FoundingId;
use crate::{Answer, Error, Node};
use futures::future::{BoxFuture, join_all};
use model::{MemberId, Revision};
use state_machine::membership::Member;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

/// Time in which a voter must respond, or counts as lost. It is most of the time that a promotion takes.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which a start waits for the backup's destination, and the interval of further requests.
const FIRST_MARK_TIMEOUT: Duration = Duration::from_secs(1);
const MARK_INTERVAL: Duration = Duration::from_secs(5);
/// Time after which a destination that does not respond counts as failing.
const MARK_TIMEOUT: Duration = Duration::from_secs(30);

/// A place that both sites may reach although they do not reach each other. It has a mark for each founding that a
/// promotion has replaced. The caller may cancel a request.
pub trait PromotionMarks: Send + Sync + 'static {
    /// Returns the mark of a founding, if there is one.
    fn read(&self, founding: u128) -> BoxFuture<'_, Result<Option<Vec<u8>>, String>>;

    /// Stores the mark of a founding.
    fn write(&self, founding: u128, mark: Vec<u8>) -> BoxFuture<'_, Result<(), String>>;
}

/// The state of the voters, as a replica finds it.
#[derive(Clone, Debug)]
pub struct VoterSurvey {
    /// The other voters that respond.
    pub responding: Vec<MemberId>,
    /// Whether they can still acknowledge writes.
    pub has_quorum: bool,
}

impl Supervisor {
    /// Returns whether the founding of this member began with a promotion.
    pub fn is_promoted(&self) -> bool {
        self.initial.history.promoted.is_some()
    }

    /// Asks all voters. Returns `None` if this member is starting or stopping.
    pub async fn survey_voters(&self) -> Option<VoterSurvey> {
        let before = self.exchange(None).await?;
        let others = before
            .voters()
            .filter(|voter| voter.id.0 != before.record().member);
        let responding = join_all(others.map(|voter| self.ask_voter(&before, voter))).await;
        let responding: Vec<(MemberId, bool)> = responding.into_iter().flatten().collect();
        Some(VoterSurvey {
            has_quorum: has_quorum(&self.exchange(None).await?, &responding),
            responding: responding.into_iter().map(|(id, _)| id).collect(),
        })
    }

    /// Returns a voter and whether it knows a leader, if it responds with the data of this cluster.
    async fn ask_voter(&self, own: &Profile, voter: &Member) -> Option<(MemberId, bool)> {
        let probes = voter
            .peer_urls
            .iter()
            .map(|url| timeout(PROBE_TIMEOUT, self.network.probe(url, None)));
        let has_leader = join_all(probes)
            .await
            .into_iter()
            .filter_map(|answer| match answer {
                Ok(Answer::Running(other)) if !own.is_foreign_to(&other) => Some(other.has_leader()),
                Ok(Answer::Starting) => Some(false),
                _ => None,
            });
        Some((voter.id, has_leader.max()?))
    }

    /// Records a promotion durably, and ends this member with [`Error::Restart`]. Its next start carries the promotion out.
    /// `founding` must be random. Errors are messages for the operator.
    pub async fn begin_promotion(
        &self,
        founding: u128,
        replicas: &[MemberId],
        revision: Revision,
    ) -> Result<(), String> {
        let state = self.state.lock().await;
        let running = state.as_ref().filter(|_| self.failure.borrow().is_none());
        let own = running
            .ok_or("this member is starting or stopping")?
            .guard
            .profile();
        let advertised = own.details.as_ref().map_or(&[][..], |details| &details.peer_urls);
        if !own
            .own_entry()
            .is_some_and(|entry| overlap(&entry.peer_urls, advertised))
        {
            return Err(
                "the cluster does not list this member at its peer URLs, so the others could not follow it"
                    .to_owned(),
            );
        }
        let promotion = Promotion {
            directory: own.record().directory,
            from: own.record().stage,
            founding: FoundingId(founding),
            replicas: replicas.iter().map(|id| id.0).collect(),
            revision: revision.0,
        };
        let stored = blocking(|| promotion.store(&self.disk, &self.layout));
        stored.map_err(|error| format!("cannot record the promotion: {error}"))?;
        self.fail::<()>(Error::Restart);
        Ok(())
    }

    /// Stops this member if a mark replaces its founding, now or later, and leaves the mark of its own promotion. Call once,
    /// before the member serves. Never completes if it must stop at once.
    pub async fn use_marks(self: &Arc<Self>, marks: Arc<dyn PromotionMarks>) {
        // A founding that has never served has no successor.
        if self.initial.history.has_served
            && let Ok(Ok(Some(mark))) = timeout(FIRST_MARK_TIMEOUT, self.read_mark(&*marks)).await
        {
            self.judge_mark(&mark).await;
        }
        let (Some(node), this) = (self.node.get().cloned(), self.clone()) else {
            return;
        };
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = node.stopped() => {}
                () = this.follow_marks(&*marks, &*node) => {}
            }
        });
    }

    async fn follow_marks(&self, marks: &dyn PromotionMarks, node: &dyn Node) {
        let (mut left, mut was_failing) = (Ok(false), false);
        loop {
            if left != Ok(true) {
                left = attempt("write", self.leave_mark(marks)).await;
            }
            sleep(MARK_INTERVAL).await;
            let read = attempt("read", self.read_mark(marks)).await;
            if let Ok(Some(mark)) = &read {
                self.judge_mark(mark).await;
            }
            let failure = left.clone().and(read).err();
            if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
                warn!(
                    error,
                    "a promotion cannot stop the old site through the backup; will retry"
                );
            }
            was_failing = failure.is_some();
            node.report_marks(failure);
        }
    }

    async fn read_mark(&self, marks: &dyn PromotionMarks) -> Result<Option<Profile>, String> {
        let Some(founding) = self.stage().borrow().id() else {
            return Ok(None);
        };
        let decode = |json: Vec<u8>| Profile::from_json(&json).ok_or_else(|| "it is damaged".to_owned());
        marks.read(founding.0).await?.map(decode).transpose()
    }

    async fn judge_mark(&self, mark: &Profile) {
        while self.update(|guard, _| guard.on_mark(mark)).await.is_none() {
            sleep(TICK).await;
        }
    }

    /// Returns whether the founding that this one has replaced needs no further attempt.
    async fn leave_mark(&self, marks: &dyn PromotionMarks) -> Result<bool, String> {
        let branch = self
            .initial
            .history
            .lineage
            .ancestors
            .last()
            .filter(|_| self.is_promoted());
        let own = self.stage().borrow().id().map(|id| id.0);
        let Some(replaced) = branch
            .and_then(|branch| branch.founding)
            .filter(|founding| Some(*founding) != own)
        else {
            return Ok(true);
        };
        let Some(profile) = self.exchange(None).await.filter(|profile| profile.has_served()) else {
            return Ok(false);
        };
        if matches!(marks.read(replaced).await, Ok(Some(_))) {
            return Ok(true);
        }
        marks.write(replaced, profile.to_json()).await?;
        info!("marked the old site as replaced in the backup's destination");
        Ok(true)
    }
}

/// Limits the time of a request for a mark, and makes its error a message for the operator.
async fn attempt<T>(verb: &str, request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let result = timeout(MARK_TIMEOUT, request)
        .await
        .unwrap_or_else(|_| Err("no response".to_owned()));
    result.map_err(|error| format!("cannot {verb} the mark of a promotion in --backup-destination: {error}"))
}
