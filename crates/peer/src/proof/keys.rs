//! Ed25519 keys, and the two statements that members sign with them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

/// The secret of a member. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SecretKey([u8; 32]);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct PublicKey(String);

/// A signature in Base64.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Signature(pub(crate) String);

/// What a member signs. Its JSON is the signed message, so the names and the order of the fields never change.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Statement<'a> {
    /// `from` calls the process of `to` that has this challenge.
    Proof {
        cluster: u64,
        from: u64,
        to: u64,
        challenge: u128,
    },
    /// `by` has fetched this key from a listed URL of `member`.
    Endorsement {
        cluster: u64,
        by: u64,
        member: u64,
        key: &'a PublicKey,
    },
}

impl Statement<'_> {
    fn bytes(&self) -> Vec<u8> {
        // Fails only for maps whose keys are not strings.
        serde_json::to_vec(self).unwrap_or_default()
    }
}

impl SecretKey {
    pub(super) fn generate() -> SecretKey {
        SecretKey(rand::random())
    }

    fn pair(&self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&self.0).expect("any 32 bytes are a seed")
    }

    pub(super) fn public(&self) -> PublicKey {
        PublicKey(BASE64.encode(self.pair().public_key()))
    }

    pub(super) fn sign(&self, statement: &Statement<'_>) -> Signature {
        Signature(BASE64.encode(self.pair().sign(&statement.bytes())))
    }
}

impl PublicKey {
    /// Returns whether this key and a signature have the lengths of Ed25519 in Base64.
    pub(super) fn is_well_formed_with(&self, signature: &Signature) -> bool {
        (self.0.len(), signature.0.len()) == (43, 86)
    }

    pub(super) fn has_signed(&self, statement: &Statement<'_>, signature: &Signature) -> bool {
        let (Ok(key), Ok(signature)) = (BASE64.decode(&self.0), BASE64.decode(&signature.0)) else {
            return false;
        };
        let key = UnparsedPublicKey::new(&ED25519, key);
        key.verify(&statement.bytes(), &signature).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: members of two releases sign different bytes, and lock each other out.
    #[test]
    fn the_signed_messages_have_their_released_format() {
        let (cluster, key) = (1, &PublicKey("k".to_owned()));
        let proof = Statement::Proof {
            cluster,
            from: 2,
            to: 3,
            challenge: 4,
        };
        let endorsement = Statement::Endorsement {
            cluster,
            by: 2,
            member: 3,
            key,
        };
        assert_eq!(
            proof.bytes(),
            br#"{"proof":{"cluster":1,"from":2,"to":3,"challenge":4}}"#
        );
        assert_eq!(
            endorsement.bytes(),
            br#"{"endorsement":{"cluster":1,"by":2,"member":3,"key":"k"}}"#
        );
    }
}
