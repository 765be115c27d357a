//! The library for signatures and hashes: ring, or AWS-LC with the feature `aws-lc-rs`. They have almost the same interface.

#[cfg(feature = "aws-lc-rs")]
use aws_lc_rs as chosen;
#[cfg(not(feature = "aws-lc-rs"))]
use ring as chosen;

pub(crate) use chosen::rand::SystemRandom;
pub(crate) use chosen::{digest, signature};
use signature::{EcdsaKeyPair, EcdsaSigningAlgorithm, RsaKeyPair};

/// Returns `None` unless the point belongs to the secret.
pub(crate) fn ecdsa_key_pair(
    algorithm: &'static EcdsaSigningAlgorithm,
    secret: &[u8],
    point: &[u8],
) -> Option<EcdsaKeyPair> {
    #[cfg(feature = "aws-lc-rs")]
    let pair = EcdsaKeyPair::from_private_key_and_public_key(algorithm, secret, point);
    #[cfg(not(feature = "aws-lc-rs"))]
    let pair = EcdsaKeyPair::from_private_key_and_public_key(algorithm, secret, point, &SystemRandom::new());
    pair.ok()
}

pub(crate) fn rsa_signature_len(pair: &RsaKeyPair) -> usize {
    #[cfg(feature = "aws-lc-rs")]
    return pair.public_modulus_len();
    #[cfg(not(feature = "aws-lc-rs"))]
    return pair.public().modulus_len();
}
