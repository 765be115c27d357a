//! Keeps a simple token valid on all members while it is in use on any of them.
//!
//! In each *round*, a member asks the others which tokens have gained time, and raises its own deadlines to theirs. After a
//! start, it gets all of their tokens that way. Three rules keep dead tokens dead:
//!
//! * A remaining time counts from before it was asked for, so passing a token around never extends its life.
//! * A response is ignored for the users whose tokens were revoked after the state that it describes.
//! * The log does not say how old a login is, and a snapshot does not show every revocation. A member that was out of touch
//!   therefore *doubts* the tokens concerned, and drops them unless another member lists them.

use super::eviction::{EvictionBug, IDLE_TOKENS_MAX};
use super::{PREFIX_LEN, SimpleTokens, Table, Token, UNSET, index_of, millis};
use crate::auth::Tokens;
use bytes::Bytes;
use model::pb::quorate::tokens as pb;
use model::{LogIndex, MemberId};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// For this long after the start of a successful round, a member takes the logins that it applies to be new.
const IN_TOUCH_FOR: Duration = Duration::from_secs(5);
const PAGE_BYTES: usize = 256 << 10;
/// An upper bound for an encoded token without its user's name.
const TOKEN_BYTES: usize = 64;
const REVOCATIONS_MAX: usize = 1024;
/// After this many new tokens, any use of an older one is announced, well before the others would evict it.
const INSERTIONS_PER_ANNOUNCEMENT: u64 = IDLE_TOKENS_MAX as u64 / 8;

support::seeded_bugs::declare! {
    /// Bugs that the model of logins in a cluster must find.
    pub enum SharingBug {
        /// Members keep each other's unused tokens alive.
        ReportCountsAsUse,
        /// A response from before a password change brings the old tokens back.
        LateReportAccepted,
        /// A member that catches up gives old logins a new TTL.
        OldLoginTrusted,
        /// A member keeps tokens whose revocation a snapshot has skipped.
        SnapshotTrusted,
        /// The use of a token is never announced.
        UseNotAnnounced,
        /// The cursor of a member's previous run hides its tokens.
        OldCursorUsed,
    }
}

/// What the other members were last told about a token.
#[derive(Default)]
pub(super) struct Announcement {
    deadline: u64,
    sequence: u64,
    insertions: u64,
}

/// The state of sharing that must change atomically with the tokens.
#[derive(Default)]
pub(super) struct Knowledge {
    is_shared: bool,
    in_touch_until: Duration,
    /// The start of the last round, and an index that covers everything that was committed by then.
    pub(super) caught_up: Option<(Duration, u64)>,
    pub(super) snapshots: u64,
    /// The number of responses given.
    sequence: u64,
    cursors: HashMap<MemberId, pb::Cursor>,
    /// The auth revisions of recent revocations by user, and the one from which that list is complete.
    revocations: HashMap<String, u64>,
    revocations_since: u64,
}

impl Knowledge {
    pub(super) fn revoke_user(&mut self, user: &str, revision: u64) {
        self.revocations.insert(user.to_owned(), revision);
        if self.revocations.len() > REVOCATIONS_MAX {
            self.revoke_all(revision);
        }
    }

    pub(super) fn revoke_all(&mut self, revision: u64) {
        self.revocations.clear();
        self.revocations_since = revision;
    }
}

impl SimpleTokens {
    /// Notes that a snapshot has taken this member from one auth revision to another.
    #[seeded_bug(SharingBug::SnapshotTrusted, from != to => false)]
    pub(crate) fn skip(&self, from: u64, to: u64) {
        let mut table = self.table.write();
        table.knowledge.snapshots += 1;
        table.knowledge.in_touch_until = Duration::ZERO;
        table.knowledge.revoke_all(to);
        if table.knowledge.is_shared && from != to {
            table
                .tokens
                .values_mut()
                .for_each(|token| token.is_doubted = true);
        }
    }
}

/// One member's side of the protocol.
#[derive(Clone)]
pub struct TokenSharing {
    pub(super) tokens: Arc<SimpleTokens>,
    run: u64,
}

/// The progress of a round.
pub struct Round {
    started: Duration,
    applied: u64,
    snapshots: u64,
    /// For each member: the cursor of its first page, and the lowest index about which it was unsure.
    pages: HashMap<MemberId, (Option<pb::Cursor>, u64)>,
    /// Below this index, some member has listed all valid tokens. `None` until a member has answered.
    listed_below: Option<u64>,
}

impl Round {
    /// Notes an answer that says nothing, such as that of etcd or an earlier release.
    pub fn note_unsupported(&mut self) {
        self.listed_below.get_or_insert(0);
    }
}

impl TokenSharing {
    /// Returns `None` unless the tokens are simple ones. `run` must be random.
    pub fn new(tokens: &Tokens, run: u64) -> Option<TokenSharing> {
        let tokens = Arc::clone(tokens.simple()?);
        let mut table = tokens.table.write();
        // Deadlines from an earlier run in this process belong to another clock.
        *table = Default::default();
        table.knowledge.is_shared = true;
        drop(table);
        Some(TokenSharing { tokens, run })
    }

    /// Returns the pause between two rounds.
    pub fn interval(&self) -> Duration {
        (self.tokens.ttl / 8).clamp(Duration::from_millis(100), Duration::from_secs(1))
    }

    /// Call after applying a login for which no client waits here, and before publishing its index.
    #[seeded_bug(SharingBug::OldLoginTrusted, return)]
    pub fn note_login(&self, index: LogIndex, now: Duration) {
        let table = &mut *self.tokens.table.write();
        if let Some(token) = table.tokens.get_mut(&index.0.saturating_sub(1)) {
            token.is_doubted = now >= table.knowledge.in_touch_until;
        }
    }

    /// Returns whether a token that this member rejects may turn out to be valid in the next round.
    pub fn is_unsure(&self, token: &str, now: Duration) -> bool {
        let table = self.tokens.table.read();
        let is_well_formed = token.len() > PREFIX_LEN && index_of(token).is_some();
        is_well_formed && now >= table.knowledge.in_touch_until
            || table.find(token).is_some_and(|(_, found)| found.is_doubted)
    }

    /// Answers another member. `applied` must have reached the request's index, and `auth_revision` be read after it.
    #[seeded_bug(SharingBug::OldCursorUsed, cursor.run == self.run => true)]
    pub fn respond(
        &self,
        request: &pb::TokensRequest,
        applied: LogIndex,
        auth_revision: u64,
        now: Duration,
    ) -> pb::TokensResponse {
        let now = millis(now);
        let table = &mut *self.tokens.table.write();
        table.knowledge.sequence += 1;
        let sequence = table.knowledge.sequence;
        let since = request.since.filter(|cursor| cursor.run == self.run);
        let mut response = pb::TokensResponse {
            applied_index: applied.0,
            auth_revision,
            cursor: Some(pb::Cursor {
                run: self.run,
                sequence,
            }),
            unsure_from_index: applied.0,
            ..Default::default()
        };
        let mut bytes = 0;
        for (index, token) in table
            .tokens
            .range_mut(request.from_index.min(applied.0)..applied.0)
        {
            if bytes >= PAGE_BYTES {
                response.next_index = *index;
                break;
            }
            if token.is_doubted {
                response.unsure_from_index = response.unsure_from_index.min(*index);
                continue;
            }
            let deadline = token.deadline.get_mut();
            if *deadline == UNSET {
                *deadline = self.tokens.deadline(now);
            }
            token
                .announcement
                .update(*deadline, now, sequence, table.insertions);
            if *deadline > now && since.is_none_or(|since| token.announcement.sequence > since.sequence) {
                bytes += TOKEN_BYTES + token.user.len();
                response.tokens.push(pb::Token {
                    index: *index,
                    digest: Bytes::copy_from_slice(&token.digest),
                    user: token.user.to_string(),
                    remaining_ms: *deadline - now,
                });
            }
        }
        response
    }

    /// Begins a round. `applied` must cover everything that was committed at the time `started`.
    pub fn begin(&self, started: Duration, applied: LogIndex) -> Round {
        let mut table = self.tokens.table.write();
        table.knowledge.caught_up = Some((started, applied.0));
        // A frozen member can draw the round out, and new logins must not wait for that.
        if started < table.knowledge.in_touch_until {
            table.knowledge.in_touch_until = started + IN_TOUCH_FOR.min(self.tokens.ttl);
        }
        // Only a complete list shows that a token is missing.
        if table.tokens.values().any(|token| token.is_doubted) {
            table.knowledge.cursors.clear();
        }
        Round {
            started,
            applied: applied.0,
            snapshots: table.knowledge.snapshots,
            pages: HashMap::new(),
            listed_below: None,
        }
    }

    /// Returns the request for a member's page that begins at `from_index`.
    pub fn request(&self, round: &Round, member: MemberId, from_index: u64) -> pb::TokensRequest {
        pb::TokensRequest {
            applied_index: round.applied,
            since: self.tokens.table.read().knowledge.cursors.get(&member).copied(),
            from_index,
        }
    }

    /// Takes in a page, once its `applied_index` is applied here. Returns where the next one begins, if it is needed.
    pub fn receive(&self, round: &mut Round, member: MemberId, page: &pb::TokensResponse) -> Option<u64> {
        let table = &mut *self.tokens.table.write();
        merge(&self.tokens, table, page, millis(round.started))?;
        let (cursor, unsure_from) = round.pages.entry(member).or_insert((page.cursor, u64::MAX));
        *unsure_from = page.unsure_from_index.min(*unsure_from);
        if page.next_index != 0 {
            return Some(page.next_index);
        }
        table
            .knowledge
            .cursors
            .extend(cursor.map(|cursor| (member, cursor)));
        round.listed_below = round.listed_below.max(Some(*unsure_from));
        None
    }

    /// Ends a round. A doubted token that no member could judge is accepted, as etcd would accept it.
    pub fn finish(&self, round: &Round) {
        let table = &mut *self.tokens.table.write();
        let Some(listed_below) = round
            .listed_below
            .filter(|_| round.snapshots == table.knowledge.snapshots)
        else {
            return;
        };
        table.knowledge.in_touch_until = round.started + IN_TOUCH_FOR.min(self.tokens.ttl);
        table.tokens.retain(|index, token| {
            if !token.is_doubted || *index >= round.applied {
                return true;
            }
            token.is_doubted = false;
            *index >= listed_below
        });
    }
}

/// Adds the tokens of a page that have not been revoked since, and raises their deadlines. The remaining times count from
/// `started`. Returns `None` if the page cannot be used.
#[seeded_bug(SharingBug::ReportCountsAsUse, listed.remaining_ms => u64::MAX)]
#[seeded_bug(SharingBug::LateReportAccepted, revoked_at > Some(&page.auth_revision) => false)]
pub(super) fn merge(
    tokens: &SimpleTokens,
    table: &mut Table,
    page: &pb::TokensResponse,
    started: u64,
) -> Option<()> {
    if page.auth_revision < table.knowledge.revocations_since {
        return None;
    }
    let held = tokens.held.lock();
    for listed in &page.tokens {
        let revoked_at = table.knowledge.revocations.get(&listed.user);
        if revoked_at > Some(&page.auth_revision) {
            continue;
        }
        let digest = listed.digest[..].try_into().ok()?;
        let deadline = started
            .saturating_add(listed.remaining_ms)
            .min(tokens.deadline(started));
        match table.tokens.get_mut(&listed.index) {
            Some(token) if !token.is_doubted => {
                let own = token.deadline.get_mut();
                *own = deadline.max(*own);
            }
            _ => table.insert(listed.index, Token::new(&listed.user, digest, deadline), &held),
        }
    }
    Some(())
}

impl Announcement {
    /// Announces a deadline once it has gained a quarter of the time that the others think is left. A busy token is thus
    /// listed five times per TTL, and any gain is listed before the others let the token expire.
    #[seeded_bug(SharingBug::UseNotAnnounced, if self.sequence != 0 { return; })]
    #[seeded_bug(EvictionBug::UseAnnouncedLate, insertions - self.insertions => 0)]
    fn update(&mut self, deadline: u64, now: u64, sequence: u64, insertions: u64) {
        let left = self.deadline.saturating_sub(now + millis(IN_TOUCH_FOR));
        let gain = deadline.saturating_sub(self.deadline);
        if gain > left / 4 || gain > 0 && insertions - self.insertions > INSERTIONS_PER_ANNOUNCEMENT {
            *self = Announcement {
                deadline,
                sequence,
                insertions,
            };
        }
    }
}
