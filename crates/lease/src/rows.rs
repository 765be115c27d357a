//! Storage format of leases and attachments. The caller writes all rows in the batch of the change itself.

use crate::{Error, Lease};
use bytes::{BufMut, Bytes, BytesMut};
use model::LeaseId;
use model::pb::leasepb;
use prost::Message;

/// Returns the key of a lease in the lease column family: the id as eight bytes, big endian.
pub fn lease_key(id: LeaseId) -> Bytes {
    Bytes::copy_from_slice(&id.0.to_be_bytes())
}

/// Returns the value of a lease in the lease column family: `leasepb.Lease`.
pub fn lease_value(lease: &Lease) -> Bytes {
    let message = leasepb::Lease {
        id: lease.id.0,
        ttl: lease.ttl,
        remaining_ttl: lease.remaining_ttl,
    };
    message.encode_to_vec().into()
}

/// Returns the lease of a [`lease_key`], unless the key is invalid.
pub fn decode_lease_key(key: &[u8]) -> Option<LeaseId> {
    Some(LeaseId(i64::from_be_bytes(key.try_into().ok()?)))
}

/// Decodes a row of the lease column family.
pub fn decode_lease(key: &[u8], value: &[u8]) -> Result<Lease, Error> {
    let LeaseId(id) = decode_lease_key(key).ok_or(Error::CorruptLease { id: 0 })?;
    let corrupt = Error::CorruptLease { id };
    let message = leasepb::Lease::decode(value).map_err(|_| corrupt.clone())?;
    if message.id != id || id == 0 || message.ttl < 1 || message.remaining_ttl < 0 {
        return Err(corrupt);
    }
    Ok(Lease {
        id: LeaseId(id),
        ttl: message.ttl,
        remaining_ttl: message.remaining_ttl,
    })
}

/// Returns the key of an attachment in the lease keys column family: the lease id, then the attached key. The value is
/// empty.
pub fn attachment_key(id: LeaseId, key: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(8 + key.len());
    out.put_i64(id.0);
    out.put_slice(key);
    out.freeze()
}

/// Returns start and end (exclusive) of all attachments of a lease. The end is `None` for the lease id whose eight
/// bytes are 0xff: its attachments are the last of the column family.
pub fn attachments(id: LeaseId) -> (Bytes, Option<Bytes>) {
    let end = (id.0 as u64)
        .checked_add(1)
        .map(|end| Bytes::copy_from_slice(&end.to_be_bytes()));
    (lease_key(id), end)
}

/// Decodes a row key of the lease keys column family: the lease id and the attached key.
pub fn decode_attachment(key: &[u8]) -> Result<(LeaseId, &[u8]), Error> {
    let (id, key) = key.split_first_chunk::<8>().ok_or(Error::CorruptAttachment)?;
    Ok((LeaseId(i64::from_be_bytes(*id)), key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_rows_are_rejected() {
        let lease = Lease {
            id: LeaseId(7),
            ttl: 10,
            remaining_ttl: 0,
        };
        let key = lease_key(lease.id);
        assert_eq!(decode_lease(&key, &lease_value(&lease)), Ok(lease));
        let other = Lease {
            id: LeaseId(8),
            ..lease
        };
        let expired = Lease { ttl: 0, ..lease };
        for value in [
            lease_value(&other),
            lease_value(&expired),
            Bytes::from_static(b"\xff"),
            Bytes::new(),
        ] {
            assert_eq!(decode_lease(&key, &value), Err(Error::CorruptLease { id: 7 }));
        }
        assert_eq!(decode_lease(b"short", b""), Err(Error::CorruptLease { id: 0 }));
        assert_eq!(decode_attachment(b"short"), Err(Error::CorruptAttachment));
    }

    #[test]
    fn attachments_of_a_lease_are_within_its_range() {
        for id in [1, 255, i64::MAX, i64::MIN, -2, -1] {
            let (start, end) = attachments(LeaseId(id));
            let key = attachment_key(LeaseId(id), b"\xff\xff");
            assert!(key >= start && end.as_ref().is_none_or(|end| key < *end), "{id}");
            assert_eq!(decode_attachment(&key), Ok((LeaseId(id), &b"\xff\xff"[..])));
            assert_eq!(end.is_none(), id == -1);
        }
    }
}
