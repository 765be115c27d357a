//! Paths of etcd's methods, and a protobuf reader that finds single fields without decoding the whole response.

/// Paths of the methods.
pub(crate) mod method {
    pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
    pub(crate) const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
    pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
    pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";
    pub(crate) const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
    pub(crate) const COMPACT: &str = "/etcdserverpb.KV/Compact";
    pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";
    pub(crate) const LEASE_GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
    pub(crate) const LEASE_KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
    pub(crate) const STATUS: &str = "/etcdserverpb.Maintenance/Status";
    pub(crate) const DEFRAGMENT: &str = "/etcdserverpb.Maintenance/Defragment";
    pub(crate) const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
    pub(crate) const LOCK: &str = "/v3lockpb.Lock/Lock";
    pub(crate) const UNLOCK: &str = "/v3lockpb.Lock/Unlock";
}

/// A field of a message: its number and value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Field<'a> {
    /// An integer.
    Varint(u32, u64),
    /// Bytes, a string or a message.
    Bytes(u32, &'a [u8]),
}

/// Returns the fields of a message in their order. Ends early if the message is malformed.
pub(crate) fn fields(mut rest: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let key = varint(&mut rest)?;
        let number = (key >> 3) as u32;
        match key & 7 {
            0 => Some(Field::Varint(number, varint(&mut rest)?)),
            2 => {
                let length = varint(&mut rest)? as usize;
                let (bytes, after) = rest.split_at_checked(length)?;
                rest = after;
                Some(Field::Bytes(number, bytes))
            }
            _ => None,
        }
    })
}

/// Returns the first field with this number that contains bytes.
pub(crate) fn bytes(message: &[u8], number: u32) -> Option<&[u8]> {
    fields(message).find_map(|field| match field {
        Field::Bytes(found, bytes) if found == number => Some(bytes),
        _ => None,
    })
}

/// Returns the integer in the field with this number, or 0 if it is absent, as in protobuf.
pub(crate) fn number(message: &[u8], number: u32) -> i64 {
    fields(message)
        .find_map(|field| match field {
            Field::Varint(found, value) if found == number => Some(value as i64),
            _ => None,
        })
        .unwrap_or_default()
}

/// Returns the revision in the header of any response.
pub(crate) fn revision(response: &[u8]) -> i64 {
    bytes(response, 1).map_or(0, |header| number(header, 3))
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (&byte, after) = rest.split_first()?;
        *rest = after;
        value |= u64::from(byte & 127) << shift;
        if byte & 128 == 0 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::{RangeResponse, ResponseHeader};
    use prost::Message;

    #[test]
    fn fields_are_those_that_were_encoded() {
        let response = RangeResponse {
            header: Some(ResponseHeader {
                revision: 1 << 40,
                ..Default::default()
            }),
            kvs: vec!["first".into(), "second".into()],
            count: 300,
            ..Default::default()
        };
        let encoded = response.encode_to_vec();
        assert_eq!(revision(&encoded), 1 << 40);
        assert_eq!(bytes(&encoded, 2), Some(&b"first"[..]));
        assert_eq!(number(&encoded, 4), 300);
        assert_eq!(number(&encoded, 9), 0);
    }

    #[test]
    fn a_malformed_message_does_not_panic() {
        for bytes in [&[0x0a, 200][..], &[0xff; 20], &[0x08], &[0x0b, 1]] {
            assert_eq!(fields(bytes).count(), 0);
        }
    }
}
