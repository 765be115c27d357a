//! Storage format of the membership. The caller writes the rows in the batch of the change itself.
//!
//! `cluster/site-member/`, followed by an ID (8 bytes), is an empty row. It says that a switch or a promotion has named
//! this member, which is therefore a replica whenever it is a learner.
//!
//! `cluster/pending-voter/`, followed by an ID, has a pending voter in the form of a member.

use crate::membership::{Downgrade, Error, Member, Version};
use bytes::Bytes;
use model::MemberId;
use serde::{Deserialize, Serialize};

/// Column family of a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RowFamily {
    /// The members column family.
    Members,
    /// The meta column family, which other crates use too; the keys of this one begin with `cluster/`.
    Meta,
}

/// A row to write, or to delete if it has no value.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub struct Row {
    pub family: RowFamily,
    pub key: Bytes,
    pub value: Option<Bytes>,
}

/// Decoded row of the members column family.
pub(crate) enum Stored {
    Member(Member),
    Removed(MemberId),
}

/// The two kinds of rows in the members column family.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A member, in etcd's JSON.
    Member,
    /// A removed member. The value is empty.
    Removed,
}

impl Kind {
    /// Returns the beginning of the keys of this kind.
    pub fn prefix(self) -> &'static [u8] {
        match self {
            Kind::Member => b"m",
            Kind::Removed => b"r",
        }
    }

    /// Returns the key of a member's row.
    pub fn key(self, id: MemberId) -> Bytes {
        [self.prefix(), &id.0.to_be_bytes()].concat().into()
    }

    /// Returns the member of a key, if it is a valid one of this kind.
    pub fn decode_key(self, key: &[u8]) -> Option<MemberId> {
        let id = key.strip_prefix(self.prefix())?.try_into().ok()?;
        Some(MemberId(u64::from_be_bytes(id)))
    }
}

/// Key of the cluster version, which is a text as in etcd.
pub const VERSION: &[u8] = b"cluster/version";
/// Key of the downgrade job, in etcd's JSON.
pub const DOWNGRADE: &[u8] = b"cluster/downgrade";
/// Prefix of the rows of the members that a site change has named. Earlier versions ignore them.
const SITE_MEMBER: &[u8] = b"cluster/site-member/";
/// Prefix of the rows of pending voters. Earlier versions ignore them.
const PENDING_VOTER: &[u8] = b"cluster/pending-voter/";

pub(crate) fn member(member: &Member) -> Row {
    row(
        RowFamily::Members,
        Kind::Member.key(member.id),
        Some(json(member)),
    )
}

pub(crate) fn no_member(id: MemberId) -> Row {
    row(RowFamily::Members, Kind::Member.key(id), None)
}

pub(crate) fn removed(id: MemberId) -> Row {
    row(RowFamily::Members, Kind::Removed.key(id), Some(Bytes::new()))
}

pub(crate) fn site_member(id: MemberId) -> Row {
    row(
        RowFamily::Meta,
        [SITE_MEMBER, &id.0.to_be_bytes()].concat().into(),
        Some(Bytes::new()),
    )
}

pub(crate) fn decode_site_member(key: &[u8]) -> Option<MemberId> {
    Some(MemberId(u64::from_be_bytes(
        key.strip_prefix(SITE_MEMBER)?.try_into().ok()?,
    )))
}

pub(crate) fn pending_voter(voter: &Member) -> Row {
    Row {
        value: Some(json(voter)),
        ..no_pending_voter(voter.id)
    }
}

pub(crate) fn no_pending_voter(id: MemberId) -> Row {
    row(
        RowFamily::Meta,
        [PENDING_VOTER, &id.0.to_be_bytes()].concat().into(),
        None,
    )
}

/// Returns `None` for a row of another kind.
pub(crate) fn decode_pending_voter(key: &[u8], value: &[u8]) -> Result<Option<Member>, Error> {
    if !key.starts_with(PENDING_VOTER) {
        return Ok(None);
    }
    let corrupt = |_| Error::CorruptRow(format!("unreadable pending voter under key {key:02x?}"));
    serde_json::from_slice(value).map(Some).map_err(corrupt)
}

pub(crate) fn version(version: Version) -> Row {
    let value = version.to_string().into_bytes();
    row(RowFamily::Meta, Bytes::from_static(VERSION), Some(value.into()))
}

pub(crate) fn downgrade(downgrade: Downgrade) -> Row {
    let value = match downgrade {
        Downgrade::Off => DowngradeRow::default(),
        Downgrade::To(version) => DowngradeRow {
            target_version: version.to_string(),
            enabled: true,
        },
    };
    row(RowFamily::Meta, Bytes::from_static(DOWNGRADE), Some(json(&value)))
}

pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Stored, Error> {
    let corrupt = |what: &str| Error::CorruptRow(format!("{what} under key {key:02x?}"));
    if let Some(id) = Kind::Removed.decode_key(key) {
        return Ok(Stored::Removed(id));
    }
    let id = Kind::Member
        .decode_key(key)
        .ok_or_else(|| corrupt("unknown row"))?;
    let member: Member = serde_json::from_slice(value).map_err(|_| corrupt("unreadable member"))?;
    if member.id != id {
        return Err(corrupt("another member"));
    }
    Ok(Stored::Member(member))
}

pub(crate) fn decode_version(value: &[u8]) -> Result<Version, Error> {
    let corrupt = || Error::CorruptRow(format!("cluster version {value:02x?}"));
    std::str::from_utf8(value)
        .map_err(|_| corrupt())?
        .parse()
        .map_err(|_| corrupt())
}

pub(crate) fn decode_downgrade(value: &[u8]) -> Result<Downgrade, Error> {
    let corrupt = |_| Error::CorruptRow(format!("downgrade job {value:02x?}"));
    let row: DowngradeRow = serde_json::from_slice(value).map_err(|error| corrupt(error.to_string()))?;
    if !row.enabled {
        return Ok(Downgrade::Off);
    }
    let target = row
        .target_version
        .parse()
        .map_err(|error: Error| corrupt(error.to_string()))?;
    Ok(Downgrade::To(target))
}

/// etcd's JSON form of the downgrade job.
#[derive(Default, Serialize, Deserialize)]
struct DowngradeRow {
    #[serde(rename = "target-version", default)]
    target_version: String,
    #[serde(default)]
    enabled: bool,
}

/// Encodes a value like Go, which also escapes characters that have a meaning in HTML or JavaScript.
pub(crate) fn json<T: Serialize>(value: &T) -> Bytes {
    const ESCAPED: [char; 5] = ['<', '>', '&', '\u{2028}', '\u{2029}'];
    // Fails only for maps with keys that are not strings and for failing writers, which do not occur here.
    let mut json = serde_json::to_string(value).expect("plain structs have a JSON form");
    if json.contains(ESCAPED) {
        for char in ESCAPED {
            json = json.replace(char, &format!("\\u{:04x}", u32::from(char)));
        }
    }
    json.into()
}

fn row(family: RowFamily, key: Bytes, value: Option<Bytes>) -> Row {
    Row { family, key, value }
}
