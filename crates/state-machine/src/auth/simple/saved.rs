//! Keeps simple tokens valid through a restart of all members.
//!
//! A member saves what it would tell another member: the hash, the user and the remaining time of each token. Its log has
//! the logins that came later. After a start, it takes both in like a peer's response, under these rules:
//!
//! * It waits until it has caught up with the cluster, so it knows of every revocation since the save.
//! * Its data must provably continue the history of the file. After a restore, it doesn't.
//! * The time since the save counts against each token, by the time of day.
//!
//! The file is a [`FileMessage`], followed by its SHA-256.
//!
//! A crash can forget up to a sixteenth of `auth-token-ttl` of a token's use. A clock that falls behind during the downtime
//! extends the life of the tokens, by at most one TTL. If all other members run etcd, a member that catches up can't learn
//! which tokens are still valid, so the TTL of a token that was issued in its absence starts over.
//!
//! A stream that is open on any member, even a partitioned or frozen one, counts as use. The continuous backup keeps only a
//! 32-bit checksum of each token. That leaves 58 random bits, and each guess needs a request to a member.

use super::millis;
use super::sharing::{TokenSharing, merge};
use crate::lineage::{Lineage, Relation};
use model::pb::quorate::tokens as pb;
use model::{LogIndex, Request};
use parking_lot::Mutex;
use prost::Message;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use thiserror::Error;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// A large file waits longer, so that it costs the disk at most this much.
const BYTES_PER_SECOND: u64 = 256 << 10;
/// The field `pages` of [`FileMessage`].
const PAGES_FIELD: u32 = 6;

support::seeded_bugs::declare! {
    /// Bugs that the model of logins in a cluster must find.
    pub enum SavingBug {
        /// A token that expired during an outage works afterwards.
        DowntimeIgnored,
        /// Tokens survive a restore.
        HistoryIgnored,
        /// A token returns if it was revoked between the last save and the last flush of the store.
        FlushedRevocationIgnored,
        /// The same, if the log no longer has the revocation.
        GapIgnored,
        /// A login in the log counts as new, however old it is.
        ReplayedLoginTrusted,
        /// A crash loses the logins since the last save.
        RecentLoginsLost,
        /// The use of a token is never saved.
        UseNotSaved,
    }
}

#[derive(Message)]
struct FileMessage {
    /// The member's lineage in JSON. The pages have the logins up to its head.
    #[prost(bytes, tag = "1")]
    lineage: Vec<u8>,
    /// No change up to this auth revision has revoked the tokens.
    #[prost(uint64, tag = "2")]
    auth_revision: u64,
    /// The time of day from which all remaining times count, in milliseconds since 1970.
    #[prost(uint64, tag = "3")]
    saved_at_ms: u64,
    /// Tokens from this index on have at least `recent_remaining_ms` left, unless they are revoked.
    #[prost(uint64, tag = "4")]
    recent_from_index: u64,
    #[prost(uint64, tag = "5")]
    recent_remaining_ms: u64,
    #[prost(message, repeated, tag = "6")]
    pages: Vec<pb::TokensResponse>,
}

/// Why a member cannot use its saved tokens.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum UnusableTokens {
    /// The checksum or the contents are wrong.
    #[error("the file is damaged")]
    Damaged,
    /// The data was restored or replaced.
    #[error("the data may have been restored since they were saved")]
    OtherHistory,
    /// Users have changed, and this member cannot tell which.
    #[error("they may have been revoked since they were saved")]
    MaybeRevoked,
    /// The downtime is unknown.
    #[error("the clock has been set back since they were saved")]
    ClockSetBack,
}

/// A member's applied state at one moment. The auth revision must be read after the lineage, and the time of day before
/// the monotonic time.
pub struct Moment {
    /// The history of the applied entries.
    pub lineage: Lineage,
    /// The auth revision.
    pub auth_revision: u64,
    /// The time since 1970.
    pub time_of_day: Duration,
    /// The monotonic time.
    pub now: Duration,
}

/// Decides what one member saves, when it does, and what it believes after a start. The caller reads and writes the file.
pub struct SavedTokens {
    sharing: TokenSharing,
    phase: Mutex<Phase>,
}

enum Phase {
    /// The member has yet to catch up. A save would replace the file with less than it has.
    Starting {
        file: Option<(FileMessage, Lineage)>,
        /// The log that the member started with has the tokens below this index.
        replayed_below: u64,
    },
    Running(Option<LastSave>),
}

#[derive(Clone, Copy)]
struct LastSave {
    at: Duration,
    bytes: usize,
    has_tokens: bool,
    /// The number of insertions into the table, and the auth revision.
    state: (u64, u64),
}

impl SavedTokens {
    /// Returns the state of a member that has not read its log yet.
    pub fn new(sharing: &TokenSharing) -> SavedTokens {
        SavedTokens {
            sharing: sharing.clone(),
            phase: Mutex::new(Phase::Starting {
                file: None,
                replayed_below: 0,
            }),
        }
    }

    /// Notes where the member's log ends at its start. Call before any entry is applied, even if there is no file.
    pub fn replay_up_to(&self, last: LogIndex) {
        if let Phase::Starting { replayed_below, .. } = &mut *self.phase.lock() {
            *replayed_below = last.0;
        }
    }

    /// Reads the file, before any entry is applied. The store is at `applied` and `auth_revision`, which can be later than
    /// the file. `log_from` returns the entries that the log has from an index on, with their requests.
    #[seeded_bug(SavingBug::GapIgnored, file.auth_revision < auth_revision => false)]
    pub fn load<Log: Iterator<Item = (LogIndex, Option<Request>)>>(
        &self,
        contents: &[u8],
        (applied, auth_revision): (LogIndex, u64),
        log_from: impl FnOnce(LogIndex) -> Log,
    ) -> Result<(), UnusableTokens> {
        let (file, lineage) = decode(contents).ok_or(UnusableTokens::Damaged)?;
        let mut recalled = lineage.head;
        for (index, request) in log_from(LogIndex(recalled.saturating_add(1))) {
            if index > applied || index.0.checked_sub(1) != Some(recalled) {
                break;
            }
            recalled = index.0;
            if let Some(request) = request {
                self.recall(index, &request, auth_revision);
            }
        }
        if recalled < applied.0 && file.auth_revision < auth_revision {
            return Err(UnusableTokens::MaybeRevoked);
        }
        if let Phase::Starting { file: loaded, .. } = &mut *self.phase.lock() {
            *loaded = Some((file, lineage));
        }
        Ok(())
    }

    /// Repeats the effect on tokens of an entry that will not be applied again. It does no harm if the entry was rejected:
    /// no client has the token of a rejected login.
    #[seeded_bug(SavingBug::FlushedRevocationIgnored, if !matches!(request, Request::Authenticate(_)) { return; })]
    fn recall(&self, index: LogIndex, request: &Request, auth_revision: u64) {
        let tokens = &self.sharing.tokens;
        match request {
            Request::Authenticate(login) => {
                tokens.assign(&login.name, &login.simple_token, LogIndex(index.0 - 1));
                self.sharing.note_login(index, Duration::ZERO);
            }
            Request::AuthUserChangePassword(change) => tokens.invalidate_user(&change.name, auth_revision),
            Request::AuthUserDelete(deletion) => tokens.invalidate_user(&deletion.name, auth_revision),
            Request::AuthDisable(_) => tokens.invalidate_all(auth_revision),
            _ => {}
        }
    }

    /// Returns whether [`SavedTokens::recover`] is still to be called, and `applied` has reached the file.
    pub fn can_recover_at(&self, applied: LogIndex) -> bool {
        match &*self.phase.lock() {
            Phase::Starting { file, .. } => file.as_ref().is_none_or(|(_, saved)| saved.head <= applied.0),
            Phase::Running(_) => false,
        }
    }

    /// Accepts the saved tokens that are still valid. Call when the member has caught up with its cluster, before it begins
    /// a round. Returns `None` if there is no file, and from the second call on.
    #[seeded_bug(SavingBug::ReplayedLoginTrusted, *index >= replayed_below => true)]
    #[seeded_bug(SavingBug::RecentLoginsLost, *index >= recent_from => false)]
    pub fn recover(&self, moment: impl FnOnce() -> Moment) -> Option<Result<(), UnusableTokens>> {
        let mut phase = self.phase.lock();
        let Phase::Starting { file, replayed_below } = &mut *phase else {
            return None;
        };
        let (file, replayed_below, moment) = (file.take(), *replayed_below, moment());
        *phase = Phase::Running(None);
        let tokens = &self.sharing.tokens;
        let table = &mut *tokens.table.write();
        let file = file.map(|(file, lineage)| age(file, &lineage, &moment));
        // A snapshot may have skipped the revocation of a login in the log.
        let has_skipped = table.knowledge.snapshots > 0;
        let (recent_from, remaining_ms) = match &file {
            Some(Ok(file)) if file.recent_remaining_ms > 0 && !has_skipped => {
                (file.recent_from_index, file.recent_remaining_ms)
            }
            _ => (u64::MAX, 0),
        };
        let now = millis(moment.now);
        // The log does not say how old its logins are.
        table.tokens.retain(|index, token| {
            if !token.is_doubted || *index >= replayed_below {
                return true;
            }
            token.is_doubted = false;
            *token.deadline.get_mut() = now.saturating_add(remaining_ms).min(tokens.deadline(now));
            *index >= recent_from
        });
        Some(file?.map(|file| {
            for page in &file.pages {
                merge(tokens, table, page, now);
            }
        }))
    }

    /// Returns whether the file should be written: soon after a login or a change to users, and otherwise often enough
    /// that a token in use loses little of its time.
    #[seeded_bug(SavingBug::UseNotSaved, last.has_tokens => false)]
    pub fn is_due(&self, auth_revision: u64, now: Duration) -> bool {
        let last = match &*self.phase.lock() {
            Phase::Starting { .. } => return false,
            Phase::Running(None) => return true,
            Phase::Running(Some(last)) => *last,
        };
        let tokens = &self.sharing.tokens;
        let pause = if last.state != (tokens.table.read().insertions, auth_revision) {
            PAUSE_MIN
        } else if last.has_tokens {
            (tokens.ttl / 16).clamp(PAUSE_MIN, PAUSE_MAX)
        } else {
            return false;
        };
        now.saturating_sub(last.at) >= pause.max(Duration::from_secs(last.bytes as u64 / BYTES_PER_SECOND))
    }

    /// Returns the new contents of the file, or `None` if the old ones must stay.
    pub fn save(&self, moment: impl FnOnce() -> Moment) -> Option<Vec<u8>> {
        if matches!(*self.phase.lock(), Phase::Starting { .. }) {
            return None;
        }
        let tokens = &self.sharing.tokens;
        let (insertions, caught_up, has_tokens) = {
            let table = tokens.table.read();
            (
                table.insertions,
                table.knowledge.caught_up,
                !table.tokens.is_empty(),
            )
        };
        let moment = moment();
        let (caught_up_at, recent_from_index) = caught_up.unwrap_or((Duration::ZERO, u64::MAX));
        let mut contents = FileMessage {
            lineage: serde_json::to_vec(&moment.lineage).ok()?,
            auth_revision: moment.auth_revision,
            saved_at_ms: millis(moment.time_of_day),
            recent_from_index,
            recent_remaining_ms: millis(caught_up_at.saturating_add(tokens.ttl).saturating_sub(moment.now)),
            pages: Vec::new(),
        }
        .encode_to_vec();
        // One page at a time, because listing them locks out all requests.
        let (applied, mut request) = (LogIndex(moment.lineage.head), pb::TokensRequest::default());
        loop {
            let page = self
                .sharing
                .respond(&request, applied, moment.auth_revision, moment.now);
            prost::encoding::message::encode(PAGES_FIELD, &page, &mut contents);
            request.from_index = page.next_index;
            if page.next_index == 0 {
                break;
            }
        }
        let checksum = digest(&SHA256, &contents);
        contents.extend_from_slice(checksum.as_ref());
        *self.phase.lock() = Phase::Running(Some(LastSave {
            at: moment.now,
            bytes: contents.len(),
            has_tokens,
            state: (insertions, moment.auth_revision),
        }));
        Some(contents)
    }
}

fn decode(contents: &[u8]) -> Option<(FileMessage, Lineage)> {
    let (message, checksum) = contents.split_last_chunk::<SHA256_OUTPUT_LEN>()?;
    if digest(&SHA256, message).as_ref() != checksum {
        return None;
    }
    let file = FileMessage::decode(message).ok()?;
    let lineage = serde_json::from_slice(&file.lineage).ok()?;
    Some((file, lineage))
}

/// Checks that a file can be believed, and subtracts the time since it was saved.
#[seeded_bug(SavingBug::HistoryIgnored, crate::lineage::compare(..) => Relation::Equal)]
#[seeded_bug(SavingBug::DowntimeIgnored, millis(moment.time_of_day) => file.saved_at_ms)]
fn age(mut file: FileMessage, saved: &Lineage, moment: &Moment) -> Result<FileMessage, UnusableTokens> {
    let relation = crate::lineage::compare(&moment.lineage, saved);
    if !matches!(relation, Relation::Equal | Relation::Continues) {
        return Err(UnusableTokens::OtherHistory);
    }
    let elapsed = millis(moment.time_of_day).checked_sub(file.saved_at_ms);
    let elapsed = elapsed.ok_or(UnusableTokens::ClockSetBack)?;
    file.recent_remaining_ms = file.recent_remaining_ms.saturating_sub(elapsed);
    for page in &mut file.pages {
        page.tokens.retain_mut(|token| {
            token.remaining_ms = token.remaining_ms.saturating_sub(elapsed);
            token.remaining_ms > 0
        });
    }
    Ok(file)
}
