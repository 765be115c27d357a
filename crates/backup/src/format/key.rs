//! Encryption keys.

use crate::{Error, Result};
use ring::aead::{AES_256_GCM, LessSafeKey, UnboundKey};
use ring::{digest, hkdf};
use std::fmt;
use std::path::Path;

/// Length of a key in bytes.
const KEY_BYTES: usize = 32;
pub(crate) const SALT_BYTES: usize = 32;
/// Separates keys for this purpose from others that are derived from the same secret.
const PURPOSE: &[u8] = b"quorate archive 1";

/// Secret that encrypts the objects, with AES-256-GCM.
#[derive(Clone)]
pub struct Key {
    secret: [u8; KEY_BYTES],
    id: [u8; 8],
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({:02x?})", self.id)
    }
}

impl Key {
    /// Reads a key of 64 hexadecimal digits, as `openssl rand -hex 32` prints it.
    pub fn read(path: &Path) -> Result<Key> {
        let failed =
            |reason: String| Error::Destination(format!("encryption key {}: {reason}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
        Key::parse(text.trim()).ok_or_else(|| {
            failed("expected 64 hexadecimal digits, as `openssl rand -hex 32` prints them".to_owned())
        })
    }

    /// Parses 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Key> {
        let mut secret = [0; KEY_BYTES];
        hex::decode_to_slice(text, &mut secret).ok()?;
        let mut id = [0; 8];
        id.copy_from_slice(&digest::digest(&digest::SHA256, &secret).as_ref()[..8]);
        Some(Key { secret, id })
    }

    /// Returns the first bytes of the key's SHA-256. Objects name the key that they need.
    pub(crate) fn id(&self) -> [u8; 8] {
        self.id
    }

    /// Derives the key of one object, so that its nonces can be a counter.
    pub(crate) fn derive(&self, salt: &[u8; SALT_BYTES]) -> Result<LessSafeKey, ring::error::Unspecified> {
        let derived = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(&self.secret);
        let key: UnboundKey = derived.expand(&[PURPOSE], &AES_256_GCM)?.into();
        Ok(LessSafeKey::new(key))
    }
}
