//! Reads leased versions in place. [`mvcc::Kv`] counts references, which is too slow for every leased put.

/// The fields of an `mvccpb.KeyValue` that the ledger needs.
#[derive(Default)]
pub(crate) struct LeasedVersion<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) create: i64,
    pub(crate) value: &'a [u8],
    pub(crate) lease: i64,
}

impl LeasedVersion<'_> {
    /// Parses a version that the store has encoded. Returns `None` if it has no lease.
    pub(crate) fn parse(mut encoded: &[u8]) -> Option<LeasedVersion<'_>> {
        let mut version = LeasedVersion::default();
        while let [tag, rest @ ..] = encoded {
            encoded = rest;
            // The value of a number, or the length of a byte string.
            let (mut number, mut shift) = (0, 0);
            while let [byte, rest @ ..] = encoded
                && shift < u64::BITS
            {
                encoded = rest;
                number |= u64::from(*byte & 0x7f) << shift;
                if *byte < 0x80 {
                    break;
                }
                shift += 7;
            }
            match *tag >> 3 {
                1 => (version.key, encoded) = encoded.split_at_checked(number as usize)?,
                2 => version.create = number as i64,
                5 => (version.value, encoded) = encoded.split_at_checked(number as usize)?,
                6 => version.lease = number as i64,
                _ => {}
            }
        }
        (version.lease != 0).then_some(version)
    }
}

#[cfg(test)]
#[test]
fn reads_what_the_store_writes() {
    for lease in [0, 1, 128, i64::MAX, -1, i64::MIN] {
        for value in [&[][..], &[0x30; 300]] {
            let encoded = model::encode_key_value(b"key", 1 << 40, 1 << 41, 200, value, lease);
            let parsed = LeasedVersion::parse(&encoded).map(|kv| (kv.key, kv.create, kv.value, kv.lease));
            assert_eq!(
                parsed,
                (lease != 0).then_some((&b"key"[..], 1 << 40, value, lease))
            );
        }
    }
}
