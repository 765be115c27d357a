//! Messages between members: decoding, and all validation that does not depend on this member's state.
//!
//! The `raft` crate trusts its messages: it uses their numbers as indices, adds to them and asserts on them. A
//! malicious peer could therefore crash the process with a few bytes. The checks here and in `consensus::validate`
//! prevent that.

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry, EntryType, Message, MessageType, Snapshot};

use super::change::ConfChange;
use super::configuration::{self, Configuration};
use super::wire::{Fields, Malformed};

/// Limit for terms and indices, so that adding to them cannot overflow.
const NUMBER_MAX: u64 = 1 << 62;

/// Limit for contexts. Raft's own are campaign names and read contexts, all far shorter.
pub(crate) const CONTEXT_BYTES_MAX: usize = 64;

/// Limit for snapshot data. It holds only a token of the sender; the state itself is sent as files.
const SNAPSHOT_DATA_BYTES_MAX: usize = 1024;

/// Message type of a proposal that is bound to a term; see `consensus::forwarding`. Raft has no such type, so in memory
/// it is a `MsgPropose` with a term.
const BOUND_PROPOSAL: u8 = 64;

/// A well-formed raft message from or for another member.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerMessage(pub(crate) Message);

/// The kind of a message, where the transport must handle it differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// Announces a snapshot whose files are sent separately.
    Snapshot,
    /// Everything else.
    Other,
}

impl PeerMessage {
    /// Decodes and validates a message. Payloads are slices of `bytes`, not copies.
    pub fn decode(bytes: Bytes) -> Result<Self, &'static str> {
        let message = read_message(bytes)?;
        check(&message)?;
        Ok(Self(message))
    }

    /// Encodes the message.
    pub fn encode(&self) -> Bytes {
        // Fails only for messages that lack required fields, of which proto3 has none.
        let mut bytes = self.0.write_to_bytes().unwrap_or_default();
        if is_bound_proposal(&self.0)
            && let [_tag, kind, ..] = &mut bytes[..]
        {
            *kind = BOUND_PROPOSAL;
        }
        bytes.into()
    }

    /// Returns whether an encoded message should overtake the entries that wait for a full link. Such messages are small,
    /// and none depends on the arrival of earlier entries.
    #[support::seeded_bugs::seeded_bug(crate::DelayBug::NothingOvertakes, return false)]
    pub fn is_urgent(encoded: &[u8]) -> bool {
        use MessageType::*;
        // The type is field 1.
        let [0x08, kind, ..] = *encoded else {
            return false;
        };
        // A successor must first learn the commit that has removed its leader.
        message_type(kind.into())
            .is_ok_and(|kind| !matches!(kind, MsgPropose | MsgAppend | MsgSnapshot | MsgTimeoutNow))
    }

    /// Returns the size of the message's entries in bytes.
    pub(crate) fn payload_bytes(&self) -> usize {
        self.0.get_entries().iter().map(|entry| entry.data.len()).sum()
    }

    /// Returns the receiver's ID.
    pub fn to(&self) -> u64 {
        self.0.to
    }

    /// Returns the kind of the message.
    pub fn kind(&self) -> MessageKind {
        match self.0.get_msg_type() {
            MessageType::MsgSnapshot => MessageKind::Snapshot,
            _ => MessageKind::Other,
        }
    }

    /// Returns a one-line description for tests and traces.
    pub fn describe(&self) -> String {
        let m = &self.0;
        let mut line = format!("{}->{} {:?} term:{}", m.from, m.to, m.get_msg_type(), m.term);
        let mut field = |name: &str, value: u64| {
            if value != 0 {
                line.push_str(&format!(" {name}:{value}"));
            }
        };
        field("index", m.index);
        field("logterm", m.log_term);
        field("commit", m.commit);
        field("hint", if m.reject { m.reject_hint } else { 0 });
        field("snapshot", m.get_snapshot().get_metadata().index);
        if m.reject {
            line.push_str(" rejected");
        }
        if !m.entries.is_empty() {
            let entries: Vec<String> = m
                .entries
                .iter()
                .map(|e| format!("{}/{}", e.term, e.index))
                .collect();
            line.push_str(&format!(" [{}]", entries.join(" ")));
        }
        line
    }
}

fn is_bound_proposal(m: &Message) -> bool {
    m.get_msg_type() == MessageType::MsgPropose && m.term != 0
}

fn read_message(bytes: Bytes) -> Result<Message, Malformed> {
    let mut m = Message::default();
    let mut is_bound = false;
    let mut fields = Fields::new(bytes);
    while let Some((field, value)) = fields.next_field()? {
        match field {
            1 => {
                let number = value.number()?;
                is_bound = number == u64::from(BOUND_PROPOSAL);
                m.set_msg_type(if is_bound {
                    MessageType::MsgPropose
                } else {
                    message_type(number)?
                });
            }
            2 => m.to = value.number()?,
            3 => m.from = value.number()?,
            4 => m.term = value.number()?,
            5 => m.log_term = value.number()?,
            6 => m.index = value.number()?,
            7 => m.mut_entries().push(read_entry(value.bytes()?)?),
            8 => m.commit = value.number()?,
            9 => m.set_snapshot(read_snapshot(value.bytes()?)?),
            10 => m.reject = value.flag()?,
            11 => m.reject_hint = value.number()?,
            12 => m.context = value.bytes()?,
            13 => m.request_snapshot = value.number()?,
            14 => m.deprecated_priority = value.number()?,
            15 => m.commit_term = value.number()?,
            16 => m.priority = value.number()? as i64,
            _ => {}
        }
    }
    if is_bound != is_bound_proposal(&m) {
        return Err("missing or unexpected term");
    }
    Ok(m)
}

fn read_entry(bytes: Bytes) -> Result<Entry, Malformed> {
    let mut entry = Entry::default();
    let mut fields = Fields::new(bytes);
    while let Some((field, value)) = fields.next_field()? {
        match field {
            1 => entry.set_entry_type(entry_type(value.number()?)?),
            2 => entry.term = value.number()?,
            3 => entry.index = value.number()?,
            4 => entry.data = value.bytes()?,
            _ => {}
        }
    }
    Ok(entry)
}

fn read_snapshot(bytes: Bytes) -> Result<Snapshot, Malformed> {
    let mut snapshot = Snapshot::default();
    let mut fields = Fields::new(bytes);
    while let Some((field, value)) = fields.next_field()? {
        match field {
            1 => snapshot.data = value.bytes()?,
            2 => {
                let metadata = snapshot.mut_metadata();
                let mut fields = Fields::new(value.bytes()?);
                while let Some((field, value)) = fields.next_field()? {
                    match field {
                        1 => {
                            let state = Configuration::read(value.bytes()?)?;
                            metadata.set_conf_state(configuration::to_raft(&state));
                        }
                        2 => metadata.index = value.number()?,
                        3 => metadata.term = value.number()?,
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    Ok(snapshot)
}

fn message_type(number: u64) -> Result<MessageType, Malformed> {
    use MessageType::*;
    Ok(match number {
        2 => MsgPropose,
        3 => MsgAppend,
        4 => MsgAppendResponse,
        5 => MsgRequestVote,
        6 => MsgRequestVoteResponse,
        7 => MsgSnapshot,
        8 => MsgHeartbeat,
        9 => MsgHeartbeatResponse,
        14 => MsgTimeoutNow,
        15 => MsgReadIndex,
        16 => MsgReadIndexResp,
        17 => MsgRequestPreVote,
        18 => MsgRequestPreVoteResponse,
        // Hup, beat, unreachable, snapshot status and check quorum are local to a member, and transfer is only
        // requested on the leader. No member sends them.
        _ => return Err("unknown or local message type"),
    })
}

fn entry_type(number: u64) -> Result<EntryType, Malformed> {
    Ok(match number {
        0 => EntryType::EntryNormal,
        1 => EntryType::EntryConfChange,
        2 => EntryType::EntryConfChangeV2,
        _ => return Err("unknown entry type"),
    })
}

fn check(m: &Message) -> Result<(), Malformed> {
    use MessageType::*;
    if m.from == 0 || m.to == 0 || m.from == m.to {
        return Err("invalid sender or receiver");
    }
    let numbers = [
        m.term,
        m.log_term,
        m.index,
        m.commit,
        m.commit_term,
        m.reject_hint,
    ];
    if numbers.iter().any(|number| *number >= NUMBER_MAX) {
        return Err("number out of range");
    }
    if m.context.len() > CONTEXT_BYTES_MAX {
        return Err("context too long");
    }
    if m.request_snapshot != 0 || m.priority != 0 || m.deprecated_priority != 0 {
        return Err("unsupported field: snapshot request or priority");
    }
    // The `raft` crate treats a message with term 0 as local.
    let kind = m.get_msg_type();
    if kind != MsgPropose && (m.term == 0) != (kind == MsgReadIndex) {
        return Err("missing or unexpected term");
    }
    if !m.entries.is_empty() && !matches!(kind, MsgPropose | MsgAppend | MsgReadIndex | MsgReadIndexResp) {
        return Err("unexpected entries");
    }
    match kind {
        MsgAppend => check_append(m),
        MsgPropose if m.entries.is_empty() => Err("empty proposal"),
        MsgPropose
            if m.term != 0
                && m.entries
                    .iter()
                    .any(|e| e.get_entry_type() != EntryType::EntryNormal) =>
        {
            Err("configuration change that is bound to a term")
        }
        MsgPropose => m.entries.iter().try_for_each(check_proposed),
        MsgReadIndex | MsgReadIndexResp => match m.get_entries() {
            [entry] if !entry.data.is_empty() && entry.data.len() <= CONTEXT_BYTES_MAX => Ok(()),
            _ => Err("invalid read context"),
        },
        MsgSnapshot => check_snapshot(m),
        _ => Ok(()),
    }
}

fn check_append(m: &Message) -> Result<(), Malformed> {
    // The `raft` crate returns term 0 for an entry that it does not have, so a term of 0 would match any such entry.
    if (m.index == 0) != (m.log_term == 0) || m.log_term > m.term {
        return Err("invalid term of the preceding entry");
    }
    let (mut index, mut term) = (m.index, m.log_term);
    for entry in &m.entries {
        if entry.index != index + 1 {
            return Err("gap between entries");
        }
        if entry.term < term.max(1) || entry.term > m.term {
            return Err("entry terms out of order");
        }
        (index, term) = (entry.index, entry.term);
    }
    Ok(())
}

fn check_proposed(entry: &Entry) -> Result<(), Malformed> {
    match entry.get_entry_type() {
        EntryType::EntryNormal if entry.data.is_empty() => Err("empty proposal"),
        EntryType::EntryNormal => Ok(()),
        kind => ConfChange::decode(kind as u8, entry.data.clone()).map(drop),
    }
}

fn check_snapshot(m: &Message) -> Result<(), Malformed> {
    let metadata = m.get_snapshot().get_metadata();
    if metadata.index == 0 || metadata.index >= NUMBER_MAX || metadata.term == 0 || metadata.term > m.term {
        return Err("invalid snapshot index or term");
    }
    if metadata.get_conf_state().voters.is_empty() {
        return Err("snapshot without voters");
    }
    if m.get_snapshot().data.len() > SNAPSHOT_DATA_BYTES_MAX {
        return Err("snapshot data too long");
    }
    Ok(())
}
