//! Rejects messages that would stop a member that runs etcd.
//!
//! etcd panics on messages and log entries that it does not expect, and every etcd of the cluster applies the same
//! entries. One wrong entry would therefore stop all of them, again after each restart. Every message to etcd passes
//! [`check`], also in release builds. A rejected message counts as lost.

use super::message::{Entry, Message, kind};
use bytes::Bytes;
use model::pb::etcdserverpb::RequestHeader;
use model::{MemberId, V2Request};
use prost::Message as _;
use raft_engine::ConfChange;
use raft_engine::wire::{Fields, Malformed};
use state_machine::membership::{Change, ChangeKind, Version, check_urls, convert_v2_request};

/// The reason why a message must not be sent.
pub type Reason = &'static str;

/// Entry types: a request, and a configuration change of one step. etcd panics on the third, changes of several steps.
const REQUEST: u64 = 0;
const CONF_CHANGE: u64 = 1;

/// Field numbers of `InternalRaftRequest`.
mod field {
    pub(crate) const ID: u32 = 1;
    pub(crate) const V2: u32 = 2;
    pub(crate) const HEADER: u32 = 100;
    pub(crate) const CLUSTER_VERSION: u32 = 1300;
    pub(crate) const MEMBER_ATTRIBUTES: u32 = 1301;
    pub(crate) const DOWNGRADE: u32 = 1302;
    /// Requests that etcd 3.7 and 3.8 can apply, as ranges.
    pub(crate) const REQUESTS: &[std::ops::RangeInclusive<u32>] = &[
        3..=11,
        1000..=1000,
        1011..=1013,
        1100..=1107,
        1200..=1204,
        1300..=1302,
        9900..=9900,
    ];
}

/// Returns an error if a member that runs etcd of this version must not receive the message.
pub fn check(message: &Message, etcd: Version) -> Result<(), Reason> {
    if message.to == 0 || message.from == 0 {
        return Err("message without sender or receiver");
    }
    match message.kind {
        kind::PROPOSE if message.entries.is_empty() => Err("empty proposal"),
        kind::PROPOSE => message
            .entries
            .iter()
            .try_for_each(|entry| check_entry(&decode(entry)?, etcd)),
        kind::APPEND => check_append(message, etcd),
        kind::READ_INDEX | kind::READ_INDEX_RESPONSE if message.entries.len() != 1 => {
            Err("read request without a context")
        }
        // The leader reads a number from the context of each response.
        kind::HEARTBEAT_RESPONSE if (1..8).contains(&message.context.len()) => {
            Err("heartbeat response with a truncated context")
        }
        kind::APPEND_RESPONSE..=kind::HEARTBEAT_RESPONSE | kind::TIMEOUT_NOW..=kind::PRE_VOTE_RESPONSE => {
            Ok(())
        }
        _ => Err("message type that no member sends"),
    }
}

fn check_append(message: &Message, etcd: Version) -> Result<(), Reason> {
    let mut index = message.index;
    for entry in &message.entries {
        let entry = decode(entry)?;
        index = index.checked_add(1).ok_or("index out of range")?;
        if entry.index != index {
            return Err("gap between entries");
        }
        check_entry(&entry, etcd)?;
    }
    Ok(())
}

fn decode(entry: &Bytes) -> Result<Entry, Malformed> {
    Entry::decode(entry.clone())
}

/// Returns an error if etcd could not apply the entry.
fn check_entry(entry: &Entry, etcd: Version) -> Result<(), Reason> {
    match entry.kind {
        // A new leader begins its term with such an entry.
        REQUEST if entry.data.is_empty() => Ok(()),
        REQUEST => check_request(entry.data.clone(), etcd)
            .or_else(|reason| check_v2_request(&V2Request::from_entry(&entry.data).ok_or(reason)?, etcd)),
        CONF_CHANGE => check_conf_change(entry.data.clone()),
        _ => Err("configuration change of several steps"),
    }
}

/// Only etcd 3.5 proposes these requests. etcd 3.6 applies those about members and the version, and etcd 3.7 none.
fn check_v2_request(request: &V2Request, etcd: Version) -> Result<(), Reason> {
    match convert_v2_request(request) {
        Ok(_) if etcd < Version::new(3, 6) => Ok(()),
        Ok(Some(_)) if etcd < Version::new(3, 7) => Ok(()),
        _ => Err("request of the v2 API"),
    }
}

fn check_request(data: Bytes, etcd: Version) -> Result<(), Reason> {
    let (mut has_id, mut has_request) = (false, false);
    let mut fields = Fields::new(data);
    while let Some((number, value)) = fields.next_field()? {
        match number {
            field::ID => has_id |= value.number()? != 0,
            // The ID in a header may be 0. It is for entries without a client, such as the expiry of a lease.
            field::HEADER => {
                RequestHeader::decode(value.bytes()?).map_err(|_| "invalid request header")?;
                has_id = true;
            }
            field::V2 => return Err("request of the v2 API"),
            _ => {
                has_request |= field::REQUESTS.iter().any(|range| range.contains(&number));
                match number {
                    field::CLUSTER_VERSION => check_cluster_version(value.bytes()?, etcd)?,
                    field::MEMBER_ATTRIBUTES => check_attributes(value.bytes()?)?,
                    field::DOWNGRADE => check_downgrade(value.bytes()?)?,
                    _ => {}
                }
            }
        }
    }
    match (has_id, has_request) {
        (false, _) => Err("request without an ID"),
        (_, false) => Err("request that etcd does not know"),
        _ => Ok(()),
    }
}

/// etcd panics on a version that it cannot read, and on one above its own.
fn check_cluster_version(request: Bytes, etcd: Version) -> Result<(), Reason> {
    let version = version_in(request, 1)?.ok_or("cluster version is missing or unreadable")?;
    match version.cluster() <= etcd.cluster() {
        true => Ok(()),
        false => Err("cluster version above that of etcd"),
    }
}

fn check_downgrade(request: Bytes) -> Result<(), Reason> {
    let mut enabled = false;
    let mut fields = Fields::new(request.clone());
    while let Some((number, value)) = fields.next_field()? {
        if number == 1 {
            enabled = value.flag()?;
        }
    }
    match enabled && version_in(request, 2)?.is_none() {
        true => Err("target version of a downgrade is missing or unreadable"),
        false => Ok(()),
    }
}

fn version_in(request: Bytes, field: u32) -> Result<Option<Version>, Malformed> {
    let mut version = None;
    let mut fields = Fields::new(request);
    while let Some((number, value)) = fields.next_field()? {
        if number == field {
            let text = value.bytes()?;
            // Unlike our parser, etcd requires a patch number.
            let text = std::str::from_utf8(&text)
                .ok()
                .filter(|text| text.matches('.').count() >= 2);
            version = text.and_then(|text| text.parse().ok());
        }
    }
    Ok(version)
}

fn check_attributes(request: Bytes) -> Result<(), Reason> {
    let mut fields = Fields::new(request);
    while let Some((number, value)) = fields.next_field()? {
        if number == 1 && value.number()? != 0 {
            return Ok(());
        }
    }
    Err("attributes without a member")
}

/// etcd panics on a context that it cannot read, on one of another member, and on peer URLs that Go cannot parse.
fn check_conf_change(data: Bytes) -> Result<(), Reason> {
    let change = ConfChange::decode(CONF_CHANGE as u8, data)?;
    let [step] = &change.steps[..] else {
        return Err("configuration change without a step");
    };
    let kind = match step.kind {
        raft_engine::ChangeKind::AddVoter => ChangeKind::AddVoter,
        raft_engine::ChangeKind::AddLearner => ChangeKind::AddLearner,
        raft_engine::ChangeKind::Remove => ChangeKind::Remove,
        raft_engine::ChangeKind::Update => ChangeKind::Update,
    };
    let change = Change::decode(kind, MemberId(step.member), &change.context)
        .map_err(|_| "configuration change with an invalid context")?;
    let urls = match &change {
        Change::Add(member) | Change::AddPending(member) => &member.peer_urls,
        Change::Update(_, urls) => urls,
        Change::Promote(_) | Change::Remove(_) => return Ok(()),
    };
    match check_urls(urls) {
        Ok(_) => Ok(()),
        Err(_) => Err("configuration change with invalid peer URLs"),
    }
}
