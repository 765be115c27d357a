//! Everything that a starting member has found out.

use super::Step;
use crate::data_dir::NewMember;
use crate::founding::Record;
use crate::history::{History, Profile, Promotion, Superseded};
use crate::lobby::CALLERS_MAX;
use crate::{Answer, Caller, Initial, Restored};
use membership::Member;
use model::MemberId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time after which the calls of a cluster that does not list this address are forgotten. They can come from an old DNS
/// record.
const STRAY_CALL_LIFETIME: Duration = Duration::from_secs(6);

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
    pub is_blank: bool,
    /// The record of a start that has joined a cluster, but ended before the first entry arrived.
    pub joined: Option<Box<Record>>,
    /// Peer URLs at which earlier starts have met the cluster.
    pub hints: BTreeSet<String>,
}

/// A data directory with a member.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    pub profile: Profile,
    pub history: History,
    /// Whether the log has entries of a leader, in addition to the initial members.
    pub has_entries: bool,
    pub last_index: u64,
    pub last_term: u64,
    pub promotion: Option<Promotion>,
    pub superseded: Option<Superseded>,
}

/// The input of [`super::next_step`].
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub directory: Directory,
    /// Time since the peer ports were opened.
    pub elapsed: Duration,
    pub initial: Option<Initial>,
    /// The responses since the last pause, by peer URL.
    pub answers: BTreeMap<String, Answer>,
    /// The members that have called, by cluster and member ID.
    pub callers: BTreeMap<(u64, u64), Call>,
    /// Whether a cluster that lists this address has responded at any time.
    pub was_listed: bool,
    /// The peer URLs of this member as its cluster spells them, once that was checked.
    pub aliases: Option<Vec<String>>,
    pub backup_members: Option<Result<Vec<Member>, String>>,
    pub restored: Option<(NewMember, Restored)>,
    /// Time since which other members have restored something else.
    pub disagrees_since: Option<Duration>,
    /// The ID that the leader at this URL has given to this process.
    pub admitted: Option<(MemberId, String)>,
}

/// The calls of one member.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub peer_urls: Vec<String>,
    pub last: Duration,
    /// Whether its cluster is known not to list this address.
    pub is_stray: bool,
}

impl Facts {
    pub fn new(directory: Directory) -> Facts {
        Facts {
            directory,
            elapsed: Duration::ZERO,
            initial: None,
            answers: BTreeMap::new(),
            callers: BTreeMap::new(),
            was_listed: false,
            aliases: None,
            backup_members: None,
            restored: None,
            disagrees_since: None,
            admitted: None,
        }
    }

    /// Lets time pass, and adds the calls that have arrived. `own` are the peer URLs of this member.
    pub fn advance(&mut self, elapsed: Duration, calls: Vec<Caller>, own: &[String]) {
        self.elapsed = elapsed;
        for caller in calls {
            let ids = (caller.cluster, caller.member);
            if self.callers.len() < CALLERS_MAX || self.callers.contains_key(&ids) {
                if !self.callers.contains_key(&ids) {
                    // The caller may have founded its cluster after its last answer.
                    self.answers.clear();
                }
                let known = self.callers.remove(&ids).filter(|_| caller.peer_urls.is_empty());
                let call = Call {
                    peer_urls: known.map_or(caller.peer_urls, |known| known.peer_urls),
                    last: elapsed,
                    is_stray: false,
                };
                self.callers.insert(ids, call);
            }
        }
        for profile in self.answers.values().filter_map(with_data) {
            let is_listed = profile.member_at(own).is_some();
            self.was_listed |= is_listed;
            let calls = self.callers.iter_mut();
            for (_, call) in calls.filter(|((cluster, _), _)| *cluster == profile.record().cluster) {
                call.is_stray = !is_listed;
            }
        }
        self.callers
            .retain(|_, call| !call.is_stray || elapsed < call.last + STRAY_CALL_LIFETIME);
    }

    /// Returns the members with data that have responded, with their URLs.
    pub fn running(&self) -> impl Iterator<Item = (&String, &Profile)> {
        self.answers
            .iter()
            .filter_map(|(url, answer)| Some((url, with_data(answer)?)))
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
        self.answers_of(member).any(|answer| match answer {
            Answer::Empty { .. } => true,
            Answer::Running(profile) => profile.record().is_empty(),
            Answer::Silent | Answer::Starting => false,
        })
    }

    pub(super) fn answers_of<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Answer> {
        member.peer_urls.iter().filter_map(|url| self.answers.get(url))
    }

    /// Returns whether a founder has restored another state than this member.
    pub fn is_disputed(&self) -> bool {
        let Some((founder, restored)) = &self.restored else {
            return false;
        };
        let others = founder
            .cluster
            .members()
            .filter(|member| member.id != founder.own);
        let mut answers = others.flat_map(|member| self.answers_of(member));
        answers
            .any(|it| matches!(it, Answer::Empty { nonce: Some(nonce), .. } if *nonce != restored.digest()))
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

fn with_data(answer: &Answer) -> Option<&Profile> {
    match answer {
        // A member that joins, or has just begun its replay, knows no members yet.
        Answer::Running(profile) if !profile.record().is_empty() && !profile.members.is_empty() => {
            Some(profile)
        }
        _ => None,
    }
}
