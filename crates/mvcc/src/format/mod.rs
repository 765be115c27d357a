//! Encoding of the stored rows.
//!
//! ```text
//! current   user key                         -> KeyValue, trailer: the newest version; or, if `log` has the value,
//!                                               KeyValue without value, full KeyValue length (4), separated (8), 0x7f
//! log       main (8), sub (8)                -> replaced, Event, trailer
//! versions  escaped user key, !main, !sub    -> 0 put | 1 delete: some versions, see history/chains.rs
//! counts    'f', first key of the chunk      -> number of live keys (8)
//! meta      "mvcc/head"                      -> format (1), revision, compacted, previous, written, allocated (8 each),
//!                                               and in format 3 the last revision of format 2 (8)
//! meta      "mvcc/sweep"                     -> finished, target, next main, next sub, reclaimed (8 each)
//! meta      "mvcc/floor"                     -> floor, compacted (8 each), the row of "mvcc/sweep"
//! meta      "mvcc/gaps"                      -> the revisions that recoveries have skipped, see history/gaps.rs
//! meta      "mvcc/deleted"                   -> number of the following rows, bytes added since their last merge (4 each)
//! meta      "mvcc/deleted/", number (4)      -> spans of keys with compacted deletions, see compaction/spans.rs
//! meta      "mvcc/undo/", number (8)         -> the rows that a spilled batch has replaced, see write/undo.rs
//! meta      "mvcc/separated"                 -> lowest user key whose small value may be in `log` only
//! meta      "mvcc/inline"                    -> user key from which all small values are in `current`
//!
//! KeyValue  mvccpb.KeyValue as on the wire; of a delete only key and mod_revision
//! Event     mvccpb.Event around the KeyValue, without prev_kv
//! trailer   1 byte: bit 7 delete, bits 0 to 6 sub; if those are 127, the sub is in the 8 bytes before the trailer
//! separated the sub with bit 63 set, which no sub has
//! replaced  varint main, and unless that is 0: varint sub, varint length of its KeyValue
//! ```
//!
//! Integers are big endian. `!` inverts all bits, so that newer revisions of a key sort first. `replaced` is the live
//! version that a change made obsolete. With it, compaction finds obsolete versions without an index. The trailer is at
//! the end so that a row of `current` is a suffix of its `log` row. Both rows, and the event for watchers, are slices
//! of one buffer. A large value is stored in `log` only, because the engine rewrites `current` again and again, and
//! `log` hardly ever. Format 1 stored all values in `current`; its rows remain
//! readable. Format 3 has the rows of format 2, but fewer in `versions`, and obsolete ones may remain in `log`.
//!
//! # An example
//!
//! This is a put of `key` as the fourth change (sub revision 3) in revision 300, replacing the version from revision 20:
//!
//! ```text
//! 00 00 00 00 00 00 01 2c  00 00 00 00 00 00 00 03    key in log
//! 6b 65 79  00 01                                     versions, in format 2: the replaced version, under this key:
//! ff ff ff ff ff ff ff eb  ff ff ff ff ff ff ff ff      "key", end of key, 20/0 with all bits inverted
//! 14 00 11                                            log: replaced 20/0, whose KeyValue had 17 bytes
//! 12 10                                               log: Event { kv (16 bytes) }             ┐
//! 0a 03 6b 65 79  10 14  18 ac 02  20 02  2a 02 68 69 log and current: KeyValue                ┘ as watchers receive it
//! 03                                                  log and current: trailer
//! ```
//!
//! `KeyValue` and `Event` are encoded as Go's protobuf library encodes them: fields in numerical order, and fields with the
//! value zero omitted. Clients receive these bytes, and HashKV hashes them. For a delete, it hashes only the key. In an
//! escaped key, `00` becomes `00 ff`, and `00 01` ends the key. `replaced` can refer to a version that has been compacted.
//!
//! # Which rows exist
//!
//! - `current` has one row for each key that exists at a readable revision: its newest version, or the tombstone of its
//!   deletion.
//! - `log` has every version that is needed to read at or above the `compacted` revision. Older versions remain until
//!   they are purged, or until compaction reaches them if the engine cannot purge. A record that compaction has processed is
//!   only live if `current` or a later record refers to it, or if it is a deletion at the compacted revision.
//! - `versions` indexes every deletion after which the key was recreated. It also indexes some of the changes that
//!   compaction hasn't processed yet. For revisions that were written in format 2, these are the versions that each change
//!   replaced. For later ones, they are the puts whose version number is a multiple of 8, or whose `KeyValue` is at least
//!   2 KiB.
//! - `counts` divides the key space into chunks. The first chunk begins at the empty key, and its row can be missing if it
//!   has no keys.
//! - `mvcc/separated` is absent if there is no such key, and `mvcc/inline` if none is known.
//!
//! After a crash, the engine holds a prefix of the batches, each of them complete, so these invariants always hold.
//! `Store::verify` checks them.
//!
//! # Large values
//!
//! Values of 2 KiB or more count as large. Both kinds of `current` rows can exist for any size, because the threshold can
//! change. RocksDB's blob files would spare the rewrites, but not the second copy.
//!
//! A range of large values costs one lookup per key, which takes about ten times as long as stepping to the next row. That
//! is why small values stay in `current`. Counts, keys-only ranges and revision filters need no lookup.

pub(crate) mod kv;
pub(crate) mod meta;
pub(crate) mod sizes;
pub(crate) mod version_key;

use crate::{Error, Result};
use bytes::{BufMut, Bytes, BytesMut};
use kv::{Fields, Input};
use model::{EventKind, Revision, RevisionKey};
use prost::encoding::{encode_varint, encoded_len_varint};
use std::ops::Bound;

const DELETE: u8 = 0x80;
const SUB_WIDE: u8 = 0x7f;
/// Flag in the 8-byte sub: the value is stored in `log` only.
const VALUE_SEPARATED: u64 = 1 << 63;
/// Bytes after the KeyValue in such a row.
const SEPARATED_TRAILER_LEN: usize = 4 + 8 + 1;

/// Every this many versions of a key, and every version of this size, is a landmark. Both are part of format 3.
pub(crate) const LANDMARK_INTERVAL: i64 = 8;
const LANDMARK_BYTES: usize = 2 << 10;

/// Bounds of a scan over a whole column family.
pub(crate) const ALL_ROWS: (Bound<&[u8]>, Bound<&[u8]>) = (Bound::Unbounded, Bound::Unbounded);

/// Returns whether a change is a landmark. `kv_len` is the length of its KeyValue.
pub(crate) fn is_landmark(kind: EventKind, version: i64, kv_len: usize) -> bool {
    kind == EventKind::Put && (version % LANDMARK_INTERVAL == 0 || kv_len >= LANDMARK_BYTES)
}

/// The row of `current` that a change replaces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReplacedRow {
    /// A live version.
    Version(PreviousVersion),
    /// The tombstone of a deletion.
    Tombstone(RevisionKey),
}

impl ReplacedRow {
    pub(crate) fn version(self) -> Option<PreviousVersion> {
        match self {
            ReplacedRow::Version(version) => Some(version),
            ReplacedRow::Tombstone(_) => None,
        }
    }
}

/// A live version that a change made obsolete.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PreviousVersion {
    pub(crate) at: RevisionKey,
    /// Length of its KeyValue, for [`crate::Sizes`].
    pub(crate) kv_len: u64,
}

/// The rows of one change in `log` and `current`. Their bytes share one allocation.
pub(crate) struct EncodedChange {
    pub log_key: Bytes,
    pub log: Bytes,
    /// Row of `current`: KeyValue and trailer.
    pub row: Bytes,
    pub event: Bytes,
    pub kv: Bytes,
    /// The key, a slice of the KeyValue.
    pub key: Bytes,
    /// Whether it has a row in `versions`.
    pub is_landmark: bool,
}

impl EncodedChange {
    pub(crate) fn encode(
        kind: EventKind,
        at: RevisionKey,
        superseded: Option<ReplacedRow>,
        fields: &Fields<'_>,
    ) -> EncodedChange {
        let replaced = superseded.and_then(ReplacedRow::version);
        let kv_len = fields.encoded_len();
        let replaced_len = match replaced {
            None => 1,
            Some(PreviousVersion { at, kv_len }) => {
                encoded_len_varint(at.main.0 as u64)
                    + encoded_len_varint(at.sub as u64)
                    + encoded_len_varint(kv_len)
            }
        };
        let delete_len = if kind == EventKind::Delete { 2 } else { 0 };
        let event_len = delete_len + 1 + encoded_len_varint(kv_len as u64) + kv_len;
        let trailer_len = if at.sub < i64::from(SUB_WIDE) { 1 } else { 9 };

        let mut out = BytesMut::with_capacity(RevisionKey::LEN + replaced_len + event_len + trailer_len);
        out.put_slice(&at.encode());
        let log_start = out.len();
        match replaced {
            None => out.put_u8(0),
            Some(PreviousVersion { at, kv_len }) => {
                encode_varint(at.main.0 as u64, &mut out);
                encode_varint(at.sub as u64, &mut out);
                encode_varint(kv_len, &mut out);
            }
        }
        let event_start = out.len();
        if kind == EventKind::Delete {
            out.put_slice(&[0x08, 0x01]);
        }
        out.put_u8(0x12);
        encode_varint(kv_len as u64, &mut out);
        let kv_start = out.len();
        fields.encode_into(&mut out);
        let kv_end = out.len();
        put_trailer(&mut out, kind, at.sub);

        let out = out.freeze();
        // The key is the first field of every KeyValue: a tag, its length, its bytes.
        let key_start = kv_start + 1 + encoded_len_varint(fields.key.len() as u64);
        EncodedChange {
            log_key: out.slice(..RevisionKey::LEN),
            log: out.slice(log_start..),
            row: out.slice(kv_start..),
            event: out.slice(event_start..kv_end),
            kv: out.slice(kv_start..kv_end),
            key: out.slice(key_start..key_start + fields.key.len()),
            is_landmark: is_landmark(kind, fields.version, kv_len),
        }
    }
}

/// A row of `current`, or the suffix of a log row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Row<'a> {
    /// The KeyValue, without its value if that is in `log` only.
    pub(crate) kv: &'a [u8],
    pub(crate) kind: EventKind,
    pub(crate) sub: i64,
    /// Length of the full KeyValue, if the value is in `log` only.
    pub(crate) separated_kv_len: Option<u32>,
}

impl<'a> Row<'a> {
    pub(crate) fn parse(row: &'a [u8]) -> Result<Row<'a>> {
        let short = || Error::Corrupt("stored version is truncated".into());
        let (trailer, rest) = row.split_last().ok_or_else(short)?;
        let kind = if trailer & DELETE == 0 {
            EventKind::Put
        } else {
            EventKind::Delete
        };
        let sub = trailer & !DELETE;
        if sub < SUB_WIDE {
            return Ok(Row {
                kv: rest,
                kind,
                sub: i64::from(sub),
                separated_kv_len: None,
            });
        }
        let (rest, sub) = rest.split_last_chunk::<8>().ok_or_else(short)?;
        let sub = u64::from_be_bytes(*sub);
        let (kv, separated_kv_len) = if sub & VALUE_SEPARATED == 0 {
            (rest, None)
        } else {
            let (kv, len) = rest.split_last_chunk::<4>().ok_or_else(short)?;
            (kv, Some(u32::from_be_bytes(*len)))
        };
        Ok(Row {
            kv,
            kind,
            sub: (sub & !VALUE_SEPARATED) as i64,
            separated_kv_len,
        })
    }

    /// Returns the length of the full KeyValue.
    pub(crate) fn kv_len(&self) -> u64 {
        self.separated_kv_len.map_or(self.kv.len() as u64, u64::from)
    }

    /// Returns whether the value is in `log` only, although it has less than `large` bytes.
    pub(crate) fn lacks_small_value(&self, large: usize) -> bool {
        let large_field = 1 + encoded_len_varint(large as u64) + large;
        self.separated_kv_len
            .is_some_and(|len| (len as usize) < self.kv.len() + large_field)
    }

    pub(crate) fn is_live(&self) -> bool {
        self.kind == EventKind::Put
    }

    /// Returns the revision that wrote the row.
    pub(crate) fn modified(&self) -> Result<Revision> {
        Ok(Revision(Fields::parse(self.kv)?.modified))
    }

    pub(crate) fn at(&self) -> Result<RevisionKey> {
        Ok(RevisionKey {
            main: self.modified()?,
            sub: self.sub,
        })
    }
}

/// A decoded row of `log`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LogRow<'a> {
    pub(crate) replaced: Option<PreviousVersion>,
    pub(crate) event: &'a [u8],
    pub(crate) row: Row<'a>,
}

impl<'a> LogRow<'a> {
    pub(crate) fn parse(value: &'a [u8]) -> Result<LogRow<'a>> {
        let mut input = Input(value);
        let replaced = match input.varint()? {
            0 => None,
            main => Some(PreviousVersion {
                at: RevisionKey {
                    main: Revision(main as i64),
                    sub: input.varint()? as i64,
                },
                kv_len: input.varint()?,
            }),
        };
        let row = Row::parse(input.0)?;
        if row.separated_kv_len.is_some() {
            return Err(Error::Corrupt("log record has no value".into()));
        }
        let event = row.kv;
        let mut inner = Input(event);
        if row.kind == EventKind::Delete {
            inner.expect(0x08)?;
            inner.expect(0x01)?;
        }
        inner.expect(0x12)?;
        let kv = inner.bytes()?;
        if !inner.0.is_empty() {
            return Err(Error::Corrupt("log record has bytes after its event".into()));
        }
        Ok(LogRow {
            replaced,
            event,
            row: Row { kv, ..row },
        })
    }
}

/// Returns the row to store in `current` for an uncommitted row. Omits the value if it has `large` bytes or more.
pub(crate) fn current_row(row: &Bytes, large: usize) -> Result<Bytes> {
    if row.len() < large {
        return Ok(row.clone());
    }
    Ok(without_value_from(row, large)?.unwrap_or_else(|| row.clone()))
}

/// Returns a row of `current` without its value; `None` if it has none.
pub(crate) fn without_value(row: &[u8]) -> Result<Option<Bytes>> {
    without_value_from(row, 1)
}

fn without_value_from(row: &[u8], large: usize) -> Result<Option<Bytes>> {
    let parsed = Row::parse(row)?;
    let fields = Fields::parse(parsed.kv)?;
    let Ok(kv_len) = u32::try_from(parsed.kv.len()) else {
        return Ok(None);
    };
    if !parsed.is_live() || fields.value.is_empty() || fields.value.len() < large {
        return Ok(None);
    }
    let head = Fields { value: &[], ..fields };
    let mut out = BytesMut::with_capacity(head.encoded_len() + SEPARATED_TRAILER_LEN);
    head.encode_into(&mut out);
    out.put_u32(kv_len);
    out.put_u64(parsed.sub as u64 | VALUE_SEPARATED);
    out.put_u8(SUB_WIDE);
    Ok(Some(out.freeze()))
}

/// Returns the row of `current` for a live version, including its value.
pub(crate) fn row_with_value(kv: &[u8], sub: i64) -> Bytes {
    let mut out = BytesMut::with_capacity(kv.len() + SEPARATED_TRAILER_LEN);
    out.put_slice(kv);
    put_trailer(&mut out, EventKind::Put, sub);
    out.freeze()
}

/// Returns the lowest log key of a revision.
pub(crate) fn first_key_of(main: Revision) -> RevisionKey {
    RevisionKey { main, sub: 0 }
}

/// Decodes the key of a `log` row.
pub(crate) fn log_revision(row_key: &[u8]) -> Result<RevisionKey> {
    RevisionKey::decode(row_key).ok_or_else(|| Error::Corrupt("cannot decode the key of a log row".into()))
}

/// Returns the value of a `versions` row.
pub(crate) fn version_kind(kind: EventKind) -> Bytes {
    Bytes::from_static(match kind {
        EventKind::Put => &[0],
        EventKind::Delete => &[1],
    })
}

fn put_trailer(out: &mut BytesMut, kind: EventKind, sub: i64) {
    let delete = if kind == EventKind::Delete { DELETE } else { 0 };
    if sub < i64::from(SUB_WIDE) {
        out.put_u8(delete | sub as u8);
    } else {
        out.put_i64(sub);
        out.put_u8(delete | SUB_WIDE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::version_key;
    use model::pb::mvccpb;
    use prost::Message;

    fn at(main: i64, sub: i64) -> RevisionKey {
        RevisionKey {
            main: Revision(main),
            sub,
        }
    }

    #[test]
    fn one_buffer_holds_every_row_of_a_change() {
        let tombstone = ReplacedRow::Tombstone(at(700, 130));
        for (kind, sub, replaced) in [
            (EventKind::Put, 0, None),
            (
                EventKind::Put,
                126,
                Some(PreviousVersion {
                    at: at(3, 0),
                    kv_len: 9,
                }),
            ),
            (
                EventKind::Delete,
                127,
                Some(PreviousVersion {
                    at: at(300, 200),
                    kv_len: 1 << 20,
                }),
            ),
            (EventKind::Delete, 1 << 40, None),
        ] {
            let fields = Fields {
                key: b"k\0ey",
                create: 5,
                modified: 900,
                version: 3,
                value: b"value",
                lease: -7,
            };
            let superseded = replaced
                .map(ReplacedRow::Version)
                .or((sub == 0).then_some(tombstone));
            let encoded = EncodedChange::encode(kind, at(900, sub), superseded, &fields);
            let row = Row::parse(&encoded.row).unwrap();
            assert_eq!((row.kind, row.at().unwrap()), (kind, at(900, sub)));
            assert_eq!(Fields::parse(row.kv).unwrap(), fields);
            assert_eq!(encoded.key, fields.key);
            assert_eq!(log_revision(&encoded.log_key).unwrap(), at(900, sub));
            let log = LogRow::parse(&encoded.log).unwrap();
            assert_eq!(
                (log.replaced, log.row, log.event),
                (replaced, row, &encoded.event[..])
            );

            let event = mvccpb::Event::decode(encoded.event.clone()).unwrap();
            assert_eq!((event.r#type, &event.kv), (kind as i32, &encoded.kv));
            let kv = mvccpb::KeyValue::decode(encoded.kv.clone()).unwrap();
            assert_eq!((kv.lease, &kv.value[..]), (-7, &b"value"[..]));
        }
    }

    #[test]
    fn rows_match_formats_md() {
        let replaced = PreviousVersion {
            at: at(20, 0),
            kv_len: 17,
        };
        let fields = Fields {
            key: b"key",
            create: 20,
            modified: 300,
            version: 2,
            value: b"hi",
            lease: 0,
        };
        let encoded = EncodedChange::encode(
            EventKind::Put,
            at(300, 3),
            Some(ReplacedRow::Version(replaced)),
            &fields,
        );
        assert_eq!(encoded.log_key, &b"\0\0\0\0\0\0\x01\x2c\0\0\0\0\0\0\0\x03"[..]);
        let version = b"key\0\x01\xff\xff\xff\xff\xff\xff\xff\xeb\xff\xff\xff\xff\xff\xff\xff\xff";
        assert_eq!(version_key::encode(b"key", replaced.at), &version[..]);
        let row = b"\x0a\x03key\x10\x14\x18\xac\x02\x20\x02\x2a\x02hi\x03";
        assert_eq!(encoded.row, &row[..]);
        assert_eq!(encoded.log, [&b"\x14\0\x11\x12\x10"[..], row].concat());
    }

    #[test]
    fn large_values_are_stored_in_log_only() {
        for (sub, lease) in [(0, 0), (126, 5), (127, -7), (1 << 40, 0)] {
            let fields = Fields {
                key: b"key",
                create: 5,
                modified: 900,
                version: 3,
                value: b"value",
                lease,
            };
            let encoded = EncodedChange::encode(EventKind::Put, at(900, sub), None, &fields);
            assert_eq!(current_row(&encoded.row, 6).unwrap(), encoded.row);
            let row = current_row(&encoded.row, 5).unwrap();
            let parsed = Row::parse(&row).unwrap();
            assert_eq!(
                (parsed.kind, parsed.at().unwrap()),
                (EventKind::Put, at(900, sub))
            );
            assert_eq!(parsed.kv_len(), encoded.kv.len() as u64);
            let head = Fields { value: &[], ..fields };
            assert_eq!(Fields::parse(parsed.kv).unwrap(), head);
            for cut in 0..row.len() {
                let _ = Row::parse(&row[..cut]).map(|row| row.at());
            }
        }
        let deletion = Fields {
            key: b"a long key, longer than what is large",
            modified: 9,
            ..Fields::default()
        };
        let encoded = EncodedChange::encode(EventKind::Delete, at(9, 0), None, &deletion);
        assert_eq!(current_row(&encoded.row, 5).unwrap(), encoded.row);
    }

    #[test]
    fn corrupt_rows_return_errors() {
        let fields = Fields {
            key: b"key",
            create: 5,
            modified: 9,
            version: 3,
            value: b"value",
            lease: 1,
        };
        let replaced = ReplacedRow::Version(PreviousVersion {
            at: at(3, 0),
            kv_len: 9,
        });
        let encoded = EncodedChange::encode(EventKind::Delete, at(9, 200), Some(replaced), &fields);
        for cut in 0..encoded.log.len() {
            let _ = LogRow::parse(&encoded.log[..cut]);
            let _ = Row::parse(&encoded.log[..cut]).map(|row| row.at());
            let _ = version_key::decode(&encoded.log[..cut]);
        }
        assert!(matches!(Row::parse(b""), Err(Error::Corrupt(_))));
        assert!(matches!(
            Fields::parse(b"\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
            Err(Error::Corrupt(_))
        ));
        assert!(matches!(
            Fields::parse(&[0x10, 0xff, 0xff]),
            Err(Error::Corrupt(_))
        ));
    }
}
