//! Writes certificates and keys, including those that no library would write.

use base64::Engine;
use p256::ecdsa::signature::hazmat::PrehashSigner;
use ring::digest;
use x509::{Hash, PrivateKey, Scheme};

const P256: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";

/// Encodes a DER value.
pub(super) fn value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let header = match u16::try_from(content.len()).expect("a short value").to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [header, content].concat()
}

pub(super) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    value(0x30, parts)
}

pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    let lines: Vec<_> = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect();
    format!(
        "-----BEGIN {label}-----\n{}\n-----END {label}-----\n",
        lines.join("\n")
    )
}

/// A key pair.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Key {
    /// On P-256, with a secret that repeats this byte.
    P256(u8),
    /// A private and a public key in PEM, because generating RSA keys takes seconds.
    File(&'static str),
}

impl Key {
    /// Returns the PEM label of the private key.
    pub(super) fn label(self) -> String {
        match self {
            Key::P256(_) => "EC PRIVATE KEY".to_owned(),
            Key::File(text) => x509::pem::parse(text.as_bytes()).blocks.remove(0).label,
        }
    }

    pub(super) fn private(self) -> Vec<u8> {
        match self {
            Key::P256(byte) => {
                // Release 5c7bd85 needs the public key here.
                let point = p256_key(byte).verifying_key().to_sec1_point(false);
                let public = value(0xa1, &[&value(3, &[&[0], point.as_bytes()])]);
                sequence(&[
                    b"\x02\x01\x01",
                    &value(4, &[&[byte; 32]]),
                    &value(0xa0, &[P256]),
                    &public,
                ])
            }
            Key::File(text) => x509::pem::parse(text.as_bytes()).blocks.remove(0).der,
        }
    }

    fn public(self) -> Vec<u8> {
        match self {
            Key::P256(byte) => {
                let point = p256_key(byte).verifying_key().to_sec1_point(false);
                let algorithm = sequence(&[b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01", P256]);
                sequence(&[&algorithm, &value(3, &[&[0], point.as_bytes()])])
            }
            Key::File(text) => x509::pem::parse(text.as_bytes()).blocks.remove(1).der,
        }
    }

    /// Signs the result of `message`, which gets the AlgorithmIdentifier. `bits` selects the hash function for P-256.
    fn sign(self, bits: u16, message: impl Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
        let ecdsa = |suffix: &[u8]| sequence(&[&value(6, &[b"\x2a\x86\x48\xce\x3d\x04", suffix])]);
        let (algorithm, signature) = if let (Key::P256(byte), 160 | 512) = (self, bits) {
            let (algorithm, hash) = match bits {
                160 => (ecdsa(&[1]), &digest::SHA1_FOR_LEGACY_USE_ONLY),
                _ => (ecdsa(&[3, 4]), &digest::SHA512),
            };
            let hash = digest::digest(hash, &message(&algorithm));
            let signature: p256::ecdsa::Signature =
                p256_key(byte).sign_prehash(hash.as_ref()).expect("a hash");
            (algorithm, signature.to_der().as_bytes().to_vec())
        } else {
            let key = PrivateKey::from_der(&self.private()).expect("a usable key");
            let schemes = [
                (Scheme::Ecdsa(Hash::Sha256), ecdsa(&[3, 2])),
                (Scheme::Ecdsa(Hash::Sha384), ecdsa(&[3, 3])),
                (Scheme::Ecdsa(Hash::Sha512), ecdsa(&[3, 4])),
                (Scheme::Ed25519, sequence(&[b"\x06\x03\x2b\x65\x70"])),
                (
                    Scheme::RsaPkcs1(Hash::Sha256),
                    sequence(&[b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b\x05\0"]),
                ),
            ];
            let (scheme, algorithm) = schemes
                .into_iter()
                .find(|(scheme, _)| key.supports(*scheme))
                .expect("a scheme");
            let signature = key.sign(scheme, &message(&algorithm)).expect("a signature");
            (algorithm, signature)
        };
        sequence(&[&message(&algorithm), &algorithm, &value(3, &[&[0], &signature])])
    }
}

fn p256_key(byte: u8) -> p256::ecdsa::SigningKey {
    p256::ecdsa::SigningKey::from_slice(&[byte; 32]).expect("a valid secret")
}

/// The content of a certificate.
#[derive(Clone, PartialEq)]
pub(super) struct Template {
    /// The common name, with its string type.
    pub name: Vec<u8>,
    pub key: Key,
    pub is_version_1: bool,
    pub serial: &'static [u8],
    /// As UTCTime.
    pub validity: [&'static str; 2],
    /// Size of the hash in the signature.
    pub hash_bits: u16,
    /// The last number of an identifier below 2.5.29, whether it is critical, and the value.
    pub extensions: Vec<(u8, bool, Vec<u8>)>,
}

impl Template {
    pub(super) fn new(name: &str, key: u8) -> Template {
        Template {
            name: value(0x0c, &[name.as_bytes()]),
            key: Key::P256(key),
            is_version_1: false,
            serial: &[1],
            validity: ["200101000000Z", "491231000000Z"],
            hash_bits: 256,
            extensions: Vec::new(),
        }
    }

    /// Adds or replaces an extension.
    pub(super) fn set(&mut self, id: u8, is_critical: bool, content: Vec<u8>) {
        self.remove(id);
        self.extensions.push((id, is_critical, content));
    }

    pub(super) fn remove(&mut self, id: u8) {
        self.extensions.retain(|(other, ..)| *other != id);
    }

    fn subject(&self) -> Vec<u8> {
        sequence(&[&value(0x31, &[&sequence(&[b"\x06\x03\x55\x04\x03", &self.name])])])
    }

    pub(super) fn signed_by(&self, issuer: &Template) -> Vec<u8> {
        let extensions = self.extensions.iter().flat_map(|(id, is_critical, content)| {
            let flag: &[u8] = if *is_critical { b"\x01\x01\xff" } else { b"" };
            sequence(&[&[6, 3, 0x55, 0x1d, *id], flag, &value(4, &[content])])
        });
        let (version, extensions): (&[u8], _) = match self.is_version_1 {
            true => (b"", Vec::new()),
            false => (
                b"\xa0\x03\x02\x01\x02",
                value(0xa3, &[&sequence(&[&extensions.collect::<Vec<_>>()])]),
            ),
        };
        let validity = sequence(&[&self.validity.map(|date| value(0x17, &[date.as_bytes()])).concat()]);
        let rest = [
            issuer.subject(),
            validity,
            self.subject(),
            self.key.public(),
            extensions,
        ]
        .concat();
        issuer.key.sign(self.hash_bits, |algorithm| {
            sequence(&[version, &value(2, &[self.serial]), algorithm, &rest])
        })
    }
}
