//! A member for the models of logins: its users, tokens and disk, without Raft or a network.

use bytes::Bytes;
use model::pb::quorate::tokens::TokensResponse;
use model::{LogIndex, MemberId, Request, Response};
use state_machine::auth::{AuthStore, Moment, Round, SavedTokens, TokenSharing, Tokens};
use state_machine::lineage::{Lineage, Terms};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const TTL: u64 = 40;
/// The time of day at which the monotonic time is zero.
const EPOCH: Duration = Duration::from_secs(1_700_000_000);

pub(crate) struct Entry {
    pub(crate) term: u64,
    pub(crate) request: Request,
}

/// The replicated state.
#[derive(Clone, Default)]
pub(crate) struct State {
    rows: BTreeMap<Bytes, Bytes>,
    pub(crate) applied: usize,
    term: u64,
    terms: Terms,
}

#[derive(Clone, Default)]
pub(crate) struct Disk {
    /// The state at the last flush.
    pub(crate) store: State,
    /// The positions in the cluster's log of the entries that the member has.
    pub(crate) log: std::ops::Range<usize>,
    pub(crate) tokens: Option<Vec<u8>>,
}

pub(crate) struct Member {
    pub(crate) store: AuthStore,
    pub(crate) state: State,
    /// `None` with JWTs.
    simple: Option<(TokenSharing, SavedTokens)>,
    founding: u128,
    disk: Disk,
}

/// A round whose responses are on their way.
pub(crate) struct Responses(Round, Vec<(MemberId, TokensResponse)>);

impl Member {
    /// Starts from a disk, and replays the rest of its log.
    pub(crate) fn start(
        kind: &str,
        disk: Disk,
        founding: u128,
        log: &[Entry],
        run: u64,
        now: Duration,
    ) -> Member {
        let tokens = Arc::new(Tokens::open(kind, Duration::from_secs(TTL)).unwrap());
        let simple =
            TokenSharing::new(&tokens, run).map(|sharing| (sharing.clone(), SavedTokens::new(&sharing)));
        let store = AuthStore::load(disk.store.rows.clone(), tokens).unwrap();
        if let Some((_, saved)) = &simple {
            saved.replay_up_to(LogIndex(disk.log.end as u64));
            let entry = |at: usize| (LogIndex(at as u64 + 1), Some(log[at].request.clone()));
            let log_from = |first: LogIndex| {
                disk.log
                    .clone()
                    .map(entry)
                    .filter(move |(index, _)| *index >= first)
            };
            let position = (LogIndex(disk.store.applied as u64), store.snapshot().revision());
            if let Some(file) = &disk.tokens {
                // A member only logs why it ignores the file.
                let _ = saved.load(file, position, log_from);
            }
        }
        let replayed = &log[disk.store.applied..disk.log.end];
        let mut member = Member {
            state: disk.store.clone(),
            store,
            simple,
            founding,
            disk,
        };
        for entry in replayed {
            member.apply(entry, now);
        }
        member
    }

    pub(crate) fn sharing(&self) -> &TokenSharing {
        &self.simple.as_ref().unwrap().0
    }

    pub(crate) fn apply(&mut self, entry: &Entry, now: Duration) -> Response {
        let state = &mut self.state;
        state.applied += 1;
        self.disk.log.end = self.disk.log.end.max(state.applied);
        let (index, mut rows) = (LogIndex(state.applied as u64), Vec::new());
        state
            .terms
            .push(state.term, (index.0, entry.term), Some(b"command"));
        state.term = entry.term;
        let response = self
            .store
            .apply(&entry.request, index, &mut rows)
            .unwrap()
            .unwrap();
        for row in rows {
            match row.value {
                Some(value) => state.rows.insert(row.key, value),
                None => state.rows.remove(&row.key),
            };
        }
        if let (Request::Authenticate(_), Some((sharing, _))) = (&entry.request, &self.simple) {
            sharing.note_login(index, now);
        }
        response
    }

    pub(crate) fn install(&mut self, snapshot: State) {
        let newer = AuthStore::load(snapshot.rows.clone(), self.store.tokens().clone());
        self.store.restore(newer.unwrap());
        self.disk.log.end = snapshot.applied;
        self.state = snapshot;
        self.flush(true);
    }

    pub(crate) fn flush(&mut self, truncates_log: bool) {
        self.disk.store = self.state.clone();
        if truncates_log {
            self.disk.log.start = self.state.applied;
        }
    }

    /// Returns the disk of a member that is restored from this one.
    pub(crate) fn snapshot(&self) -> Disk {
        Disk {
            store: self.state.clone(),
            log: self.state.applied..self.state.applied,
            tokens: None,
        }
    }

    pub(crate) fn crash(&self) -> Disk {
        self.disk.clone()
    }

    pub(crate) fn stop(&mut self, now: Duration) -> Disk {
        self.save(now);
        self.flush(false);
        self.crash()
    }

    pub(crate) fn save_if_due(&mut self, now: Duration) {
        let revision = self.store.snapshot().revision();
        if self
            .simple
            .as_ref()
            .is_some_and(|(_, saved)| saved.is_due(revision, now))
        {
            self.save(now);
        }
    }

    fn save(&mut self, now: Duration) {
        let contents = self
            .simple
            .as_ref()
            .and_then(|(_, saved)| saved.save(|| self.moment(now)));
        self.disk.tokens = contents.or(self.disk.tokens.take());
    }

    fn moment(&self, now: Duration) -> Moment {
        let mut lineage = Lineage::at(self.state.applied as u64);
        (lineage.founding, lineage.terms) = (Some(self.founding), self.state.terms.clone());
        Moment {
            lineage,
            auth_revision: self.store.snapshot().revision(),
            time_of_day: EPOCH + now,
            now,
        }
    }
}

/// Lets the member `at` ask the other `present` ones, which have all caught up. Returns `None` with JWTs.
pub(crate) fn run_round(
    members: &[Member],
    at: usize,
    present: &[usize],
    now: Duration,
) -> Option<Responses> {
    let (sharing, saved) = members[at].simple.as_ref()?;
    let applied = LogIndex(members[at].state.applied as u64);
    saved.recover(|| members[at].moment(now));
    let round = sharing.begin(now, applied);
    let mut pages = Vec::new();
    for other in present.iter().filter(|other| **other != at) {
        let (id, source) = (MemberId(*other as u64), &members[*other]);
        let (source_sharing, source_saved) = source.simple.as_ref()?;
        if source_saved.can_recover_at(applied) {
            source_saved.recover(|| source.moment(now));
        }
        let mut from = Some(0);
        while let Some(index) = from {
            let revision = source.store.snapshot().revision();
            let page = source_sharing.respond(&sharing.request(&round, id, index), applied, revision, now);
            from = Some(page.next_index).filter(|next| *next != 0);
            pages.push((id, page));
        }
    }
    Some(Responses(round, pages))
}

impl Responses {
    pub(crate) fn deliver(mut self, member: &Member) {
        for (id, page) in &self.1 {
            member.sharing().receive(&mut self.0, *id, page);
        }
        member.sharing().finish(&self.0);
    }
}
