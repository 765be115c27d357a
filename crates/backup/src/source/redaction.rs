//! Removes the secret of each login from the entries that go into a backup.
//!
//! A backup identifies its history by the CRC-32C of entries, and members of every release must compute the same one. The
//! secret is therefore replaced by a stand-in with the same length and checksum. That checksum is all that a backup reveals.
//! It leaves 58 of a token's 90 random bits unknown, and a guess can only be tested by sending it to a member.

use model::RequestKind;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use std::ops::Range;
use support::seeded_bugs::seeded_bug;

/// The field `simple_token` of `InternalAuthenticateRequest`.
const SECRET_FIELD: u32 = 3;
/// Members accept no shorter secret.
const SECRET_LEN_MIN: usize = 16;

support::seeded_bugs::declare! {
    /// Bugs that the tests of this module must find.
    pub(crate) enum RedactionBug {
        /// The secret reaches the backup.
        SecretKept,
        /// Members of different releases take each other's backup for another history.
        ChecksumChanged,
    }
}

/// Returns a login without its secret, and `None` for any other command.
#[seeded_bug(RedactionBug::SecretKept, return None)]
pub(crate) fn redact(command: &[u8]) -> Option<Vec<u8>> {
    let login = find_field(command, RequestKind::Authenticate as u32)?;
    let secret = find_field(&command[login.clone()], SECRET_FIELD)?;
    if secret.len() < SECRET_LEN_MIN {
        return None;
    }
    let mut redacted = command.to_vec();
    overwrite(&mut redacted[login][secret]);
    Some(redacted)
}

/// Returns where the contents of a protobuf field are. Unlike decoding, this costs next to nothing for other commands.
fn find_field(message: &[u8], wanted: u32) -> Option<Range<usize>> {
    let mut rest = message;
    loop {
        let (field, wire_type) = decode_key(&mut rest).ok()?;
        if field == wanted && wire_type == WireType::LengthDelimited {
            let len = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
            let start = message.len() - rest.len();
            return (len <= rest.len()).then(|| start..start + len);
        }
        skip_field(wire_type, field, &mut rest, DecodeContext::default()).ok()?;
        if rest.is_empty() {
            return None;
        }
    }
}

/// Replaces a secret by characters from `0` to `?` that depend only on its checksum. No real secret has one of these.
///
/// Flipping a bit changes a CRC by an amount that does not depend on the other bits. Gaussian elimination thus finds the
/// flips that lead from the checksum of all zeros to the wanted one.
fn overwrite(secret: &mut [u8]) {
    let wanted = crc32c::crc32c(secret);
    secret.fill(b'0');
    let start = crc32c::crc32c(secret);
    let mut basis = Basis::default();
    for position in 0..u64::BITS {
        flip(secret, 1 << position);
        basis.add(crc32c::crc32c(secret) ^ start, 1 << position);
        flip(secret, 1 << position);
    }
    flip(secret, basis.flips_for(wanted ^ start));
}

/// Flips the low four bits of the first 16 bytes, as `flips` says.
fn flip(text: &mut [u8], flips: u64) {
    for (position, byte) in text[..SECRET_LEN_MIN].iter_mut().enumerate() {
        *byte ^= (flips >> (4 * position)) as u8 & 0xf;
    }
}

/// For each bit of a checksum: a change whose highest bit that is, and the flips that cause it.
#[derive(Default)]
struct Basis([(u32, u64); u32::BITS as usize]);

impl Basis {
    fn add(&mut self, change: u32, flips: u64) {
        let (rest, used) = self.reduce(change);
        if let Some(bit) = rest.checked_ilog2() {
            self.0[bit as usize] = (rest, flips ^ used);
        }
    }

    #[seeded_bug(RedactionBug::ChecksumChanged, return 0)]
    fn flips_for(&self, change: u32) -> u64 {
        let (rest, flips) = self.reduce(change);
        debug_assert_eq!(rest, 0, "the 64 flips reach every checksum");
        flips
    }

    /// Returns the part of a change that no known flips cause, and the flips that cause the other part.
    fn reduce(&self, mut change: u32) -> (u32, u64) {
        let mut flips = 0;
        for (bit, (known_change, known_flips)) in self.0.iter().enumerate().rev() {
            if change & (1 << bit) != 0 {
                change ^= known_change;
                flips ^= known_flips;
            }
        }
        (change, flips)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb as pb;
    use model::{Command, Request};
    use prost::Message;
    use support::SplitMix64;

    fn login(secret: &str) -> pb::InternalAuthenticateRequest {
        pb::InternalAuthenticateRequest {
            name: "ada".into(),
            simple_token: secret.into(),
            ..Default::default()
        }
    }

    /// Returns a login as Quorate encodes it, and as etcd does, which puts the header first.
    fn encodings(id: u64, secret: &str) -> [Vec<u8>; 2] {
        let header = pb::RequestHeader {
            id,
            ..Default::default()
        };
        let of_etcd = pb::InternalRaftRequest {
            header: Some(header),
            authenticate: Some(login(secret)),
            ..Default::default()
        };
        let own = Command::new(id, Request::Authenticate(login(secret)));
        [own.encode().to_vec(), of_etcd.encode_to_vec()]
    }

    fn hides_secrets_and_keeps_checksums() -> bool {
        let mut random = SplitMix64(1);
        (0..500).all(|_| {
            let (id, len) = (random.next(), random.pick(&[16, 16, 17, 40]));
            let secret = String::from_iter((0..len).map(|_| char::from(b'a' + random.below(26) as u8)));
            encodings(id, &secret).into_iter().all(|entry| {
                let stored = redact(&entry).unwrap_or(entry.clone());
                let command = Command::decode(stored.clone().into()).unwrap();
                let Request::Authenticate(found) = command.request else {
                    return false;
                };
                (command.id, found.name.as_str()) == (id, "ada")
                    && !found.simple_token.contains(char::is_alphabetic)
                    && crc32c::crc32c(&stored) == crc32c::crc32c(&entry)
            })
        })
    }

    #[test]
    fn a_login_loses_its_secret_but_not_its_checksum() {
        assert!(hides_secrets_and_keeps_checksums());
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, RedactionBug, || {
        !hides_secrets_and_keeps_checksums()
    });

    /// Fault: a value that looks like a login is changed in the backup, or a short entry causes a panic.
    #[test]
    fn other_commands_stay_as_they_are() {
        let [entry, _] = encodings(1, "abcdefghijklmnop");
        let put = Request::Put(pb::PutRequest {
            key: "key".into(),
            value: entry.clone().into(),
            ..Default::default()
        });
        assert_eq!(redact(&Command::new(2, put).encode()), None);
        assert_eq!(redact(&encodings(3, "")[0]), None);
        for len in 0..20 {
            assert_eq!(redact(&entry[..len]), None);
        }
    }
}
