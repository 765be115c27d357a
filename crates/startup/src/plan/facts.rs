//! Everything that a starting member has found out.

use super::Step;
use super::hints::has_default_flags;
use crate::data_dir::NewMember;
use crate::divergence::{
    Absences, Founders, History, Kept, Objection, Profile, Promotion, RoundTrip, Superseded, examine,
    token_digest,
};
use crate::founding::Record;
use crate::startup_state::CALLERS_MAX;
use crate::{Answer, AuthorityBug, Caller, Initial, Restored, Settings};
use model::MemberId;
use state_machine::membership::Member;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time without a call after which a member counts as gone if a process without its data has its address.
const CALL_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The contents of the data directory.
#[derive(Clone, Debug)]
pub(crate) enum Directory {
    /// A repair has begun.
    Damaged,
    /// It has no log with entries.
    Empty(Empty),
    /// It has a member.
    Stored(Box<Stored>),
}

/// A data directory without a member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Empty {
    /// Whether it has no files of a member at all, so that a backup can be restored into it.
    pub(crate) is_blank: bool,
    /// The record of a start that has joined a cluster, but ended before the first entry arrived.
    pub(crate) joined: Option<Box<Record>>,
    /// Peer URLs at which earlier starts have met the cluster.
    pub(crate) hints: BTreeSet<String>,
}

/// A data directory with a member.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    pub(crate) profile: Profile,
    pub(crate) history: History,
    /// Whether an earlier start has stored a history, which is now damaged or missing.
    pub(crate) has_lost_history: bool,
    /// The other members that etcd knew, if the directory belongs to etcd.
    pub(crate) etcd_peers: Option<Vec<Member>>,
    /// Whether the log has entries of a leader, in addition to the initial members.
    pub(crate) has_entries: bool,
    pub(crate) last_index: u64,
    pub(crate) last_term: u64,
    pub(crate) promotion: Option<Promotion>,
    pub(crate) superseded: Option<Superseded>,
    pub(crate) absences: Absences,
}

impl Stored {
    /// Takes note of the choice that an operator has made in this data directory.
    pub(crate) fn keep(&mut self, kept: Option<Kept>) {
        if let Some((kept, details)) = kept.zip(self.profile.details.as_mut()) {
            self.history.choices.merge(&kept.choices);
            details.choices.clone_from(&self.history.choices);
        }
    }

    /// Takes note of the choices that its peers know, and examines the other histories at their addresses.
    pub(crate) fn learn(&mut self, answers: &[(String, Answer)], times: RoundTrip) {
        let (own, mut findings) = (&self.profile, BTreeMap::new());
        // The list of members may come from the flags, so the running member must not get this observation.
        let mut absences = self.absences.clone();
        absences.observe(times.received, false, own.peers().map(|member| (member, false)));
        for (url, other) in answers
            .iter()
            .filter_map(|(url, answer)| Some((url, with_data(answer)?)))
        {
            if own
                .shared_choices(other)
                .is_some_and(|choices| self.history.choices.merge(choices))
            {
                self.superseded = None;
            }
            findings.extend(examine(&absences, own, url, other, times));
        }
        if let Some(details) = &mut self.profile.details {
            details.findings = findings;
            details.choices.clone_from(&self.history.choices);
        }
    }
}

/// The input of [`super::next_step`].
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) directory: Directory,
    /// Time since the peer ports were opened.
    pub(crate) elapsed: Duration,
    pub(crate) initial: Option<Initial>,
    /// The responses since the last pause, by peer URL.
    pub(crate) answers: BTreeMap<String, Answer>,
    /// Whether the last questions have waited in vain, instead of being refused. The network may still be coming up.
    pub(crate) has_timed_out: bool,
    /// The members with data that have called, or have responded and list this address, by cluster and member ID.
    pub(crate) callers: BTreeMap<(u64, u64), Call>,
    /// The objections of the clusters that have responded. One that has only called counts as this member's own.
    objections: BTreeMap<u64, Objection>,
    /// The peer URLs of this member as its cluster spells them, once that was checked.
    pub(crate) aliases: Option<Vec<String>>,
    pub(crate) backup_members: Option<Result<Vec<Member>, String>>,
    pub(crate) restored: Option<(NewMember, Restored)>,
    /// Time since which other members have restored something else.
    pub(crate) disagrees_since: Option<Duration>,
    /// The ID that the leader at this URL has given to this process.
    pub(crate) admitted: Option<(MemberId, String)>,
}

/// The calls of one member.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) peer_urls: Vec<String>,
    pub(crate) last: Duration,
}

impl Facts {
    pub(crate) fn new(directory: Directory) -> Facts {
        Facts {
            directory,
            elapsed: Duration::ZERO,
            initial: None,
            answers: BTreeMap::new(),
            has_timed_out: false,
            callers: BTreeMap::new(),
            objections: BTreeMap::new(),
            aliases: None,
            backup_members: None,
            restored: None,
            disagrees_since: None,
            admitted: None,
        }
    }

    /// Lets time pass, and adds the calls that have arrived.
    pub(crate) fn advance(&mut self, elapsed: Duration, calls: Vec<Caller>, settings: &Settings) {
        self.elapsed = elapsed;
        for caller in calls {
            if self.add_call(caller) {
                // The caller may have founded its cluster after its last answer.
                self.answers.clear();
            }
        }
        let (mut objections, mut listing) = (BTreeMap::new(), Vec::new());
        for (url, other) in self.responders() {
            let Record { cluster, member, .. } = *other.record();
            let objection = objections.entry(cluster).or_insert(Objection::None);
            *objection = self.objection_of(settings, url, other).max(*objection);
            if other.member_at(&settings.peer_urls).is_some() {
                listing.push(Caller {
                    cluster,
                    member,
                    peer_urls: vec![url.clone()],
                });
            }
        }
        for caller in listing {
            self.add_call(caller);
        }
        self.objections
            .retain(|known, _| self.callers.keys().any(|(cluster, _)| cluster == known));
        self.objections.extend(objections);
        self.callers.retain(|(cluster, _), call| {
            let is_gone = call
                .peer_urls
                .iter()
                .filter_map(|url| self.answers.get(url))
                .any(is_empty);
            let objection = self
                .objections
                .get(cluster)
                .map_or(Objection::Lasting, |objection| Objection::Passing.max(*objection));
            elapsed
                < call.last
                    + if is_gone {
                        CALL_PAUSE_MAX
                    } else {
                        objection.lifetime()
                    }
        });
    }

    /// Returns whether the caller is a new one.
    fn add_call(&mut self, caller: Caller) -> bool {
        let ids = (caller.cluster, caller.member);
        let known = self.callers.remove(&ids);
        let is_new = known.is_none() && self.callers.len() < CALLERS_MAX;
        if self.callers.len() < CALLERS_MAX {
            let known = known.filter(|_| caller.peer_urls.is_empty());
            let peer_urls = known.map_or(caller.peer_urls, |known| known.peer_urls);
            self.callers.insert(
                ids,
                Call {
                    peer_urls,
                    last: self.elapsed,
                },
            );
        }
        is_new
    }

    #[seeded_bug(AuthorityBug::RestoreIgnoresOriginal, member.id.0 == other.record().member => false)]
    fn objection_of(&self, settings: &Settings, url: &str, other: &Profile) -> Objection {
        let initial = self
            .initial
            .as_ref()
            .filter(|_| !settings.is_existing && !settings.is_replica);
        let Some(Initial {
            founders: Ok((cluster, _)),
            is_from_dns,
            ..
        }) = initial
        else {
            return other
                .member_at(&settings.peer_urls)
                .map_or(Objection::Passing, |_| Objection::Lasting);
        };
        let mut members: Vec<Member> = cluster.members().cloned().collect();
        if *is_from_dns {
            members.iter_mut().for_each(|member| member.name.clear());
        }
        let founders = Founders {
            cluster: cluster.id().0,
            members: &members,
            token: Some(token_digest(&settings.token)),
            own: &settings.peer_urls,
        };
        let taken = members.iter().filter(|member| {
            let mut found = self.answers_of(member).filter_map(with_data);
            found.any(|found| found.record().cluster == other.record().cluster)
        });
        // Flags that cannot found a cluster without those addresses are meant for joining.
        // Beside a cluster that serves at one of them, the founding would be a split brain.
        let spare = if settings.joins_by_itself() || other.has_leader() {
            0
        } else {
            members.len().saturating_sub(1) / 2
        };
        let was_met = matches!(&self.directory, Directory::Empty(empty) if empty.hints.contains(url));
        let may_belong = founders.shares_token(other) || has_default_flags(settings);
        let mut backed_up = self.backup_members.iter().flatten().flatten();
        match founders.objection_of(other) {
            // Whatever the flags say, a restore would fork that cluster, and its backup.
            Objection::None if backed_up.any(|member| member.id.0 == other.record().member) => {
                Objection::Passing
            }
            Objection::None if taken.count() > spare || (was_met && may_belong) => Objection::Passing,
            objection => objection,
        }
    }

    /// Returns the clusters beside which this member may found its own.
    pub(crate) fn unrelated(&self) -> BTreeSet<u64> {
        self.objections
            .keys()
            .copied()
            .filter(|cluster| !self.is_related(*cluster))
            .collect()
    }

    pub(super) fn is_related(&self, cluster: u64) -> bool {
        self.objections.get(&cluster) != Some(&Objection::None)
    }

    fn responders(&self) -> impl Iterator<Item = (&String, &Profile)> {
        self.answers
            .iter()
            .filter_map(|(url, answer)| Some((url, with_data(answer)?)))
    }

    /// Returns the members with data that have responded, with their URLs. Those of unrelated clusters are left out.
    pub(crate) fn running(&self) -> impl Iterator<Item = (&String, &Profile)> {
        self.responders()
            .filter(|(_, other)| self.is_related(other.record().cluster))
    }

    /// Returns the step that asks those of `urls` that were not asked yet, if there are any.
    pub(super) fn ask<'a>(&self, urls: impl Iterator<Item = &'a String>) -> Option<Step> {
        let urls: BTreeSet<String> = urls
            .filter(|url| !self.answers.contains_key(*url))
            .cloned()
            .collect();
        (!urls.is_empty()).then_some(Step::Ask(urls))
    }

    /// Returns whether a process without data has responded at a URL of this member.
    pub(super) fn is_empty(&self, member: &Member) -> bool {
        self.answers_of(member).any(is_empty)
    }

    pub(super) fn answers_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Answer> {
        member.peer_urls.iter().filter_map(|url| self.answers.get(url))
    }

    /// Returns whether a founder has restored another state than this member.
    pub(crate) fn is_disputed(&self) -> bool {
        let Some((founder, restored)) = &self.restored else {
            return false;
        };
        let others = founder
            .cluster
            .members()
            .filter(|member| member.id != founder.own);
        let mut answers = others.flat_map(|member| self.answers_of(member));
        answers
            .any(|answer| matches!(answer, Answer::Empty { nonce: Some(digest), .. } if *digest != restored.digest()))
    }
}

impl Restored {
    /// Returns the number that a member serves after this result.
    pub(crate) fn digest(self) -> u64 {
        match self {
            Restored::Nothing => 0,
            Restored::Cluster(id) => id.0,
        }
    }
}

fn is_empty(answer: &Answer) -> bool {
    match answer {
        Answer::Empty { .. } => true,
        Answer::Running(profile) => profile.record().is_empty(),
        Answer::Silent | Answer::Starting => false,
    }
}

fn with_data(answer: &Answer) -> Option<&Profile> {
    match answer {
        // A member that joins, or has just begun its replay, knows no members yet.
        Answer::Running(profile) if !profile.record().is_empty() && !profile.members.is_empty() => {
            Some(profile)
        }
        _ => None,
    }
}
