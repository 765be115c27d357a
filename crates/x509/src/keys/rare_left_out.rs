//! Takes the place of `rare.rs` without the feature `all-keys`. It accepts no signature, and makes none.
//!
//! RustCrypto's curves and RSA are a quarter of the Rust client's dependencies, and most programs never run them. So
//! `quorate-client` leaves them out by default. Certificates are checked by the same rules either way.

use super::library::signature::RsaPublicKeyComponents;
use crate::der::Reader;
use crate::{Curve, Error, Scheme};

pub(crate) fn check_available(what: &str) -> Result<(), Error> {
    Err(Error::new(format!(
        "{what} needs the Cargo feature all-keys, which this program was built without"
    )))
}

/// Checks only the form. ring refuses a point outside its curve when it verifies a signature.
pub(crate) fn contains(curve: Curve, point: &[u8]) -> bool {
    point.starts_with(&[4]) && point.len() == 1 + 2 * curve.bytes()
}

pub(crate) fn public_point(_: Curve, _secret: &[u8]) -> Option<Vec<u8>> {
    None
}

pub(crate) fn verify_ecdsa(_: Curve, _point: &[u8], _hash: &[u8], _signature: &[u8]) -> Option<()> {
    None
}

pub(crate) fn verify_rsa(
    _: RsaPublicKeyComponents<&[u8]>,
    _: Scheme,
    _message: &[u8],
    _signature: &[u8],
) -> Option<()> {
    None
}

pub(crate) enum Signer {}

impl Signer {
    pub(crate) fn rsa(_: Reader<'_>) -> Option<Signer> {
        None
    }

    pub(crate) fn p521(_secret: &[u8]) -> Option<Signer> {
        None
    }

    pub(crate) fn sign(&self, _: Scheme, _message: &[u8]) -> Option<Vec<u8>> {
        match *self {}
    }
}
