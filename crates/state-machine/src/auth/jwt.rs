//! JSON Web Tokens (RFC 7519).
//!
//! The claims are etcd's: `username`, `revision`, `exp`. The signature algorithm is the configured one, never the one
//! named in the token.
//!
//! Each of our tokens is also tied to its user's password hash by a digest, which is no help in guessing the password,
//! because the salt stays secret. Tokens from other issuers lack the digest, and are judged by their auth revision alone,
//! which a restore lowers.

use crate::auth::{AccountBug, AuthSnapshot, Error, Identity, keys};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use model::Rejection;
use ring::hmac;
use serde_json::{Value, json};
use std::fmt;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use x509::{Curve, Hash, KeyType, PrivateKey, PublicKey, Scheme};

const TTL_DEFAULT: Duration = Duration::from_secs(300);

/// Signing method, TTL and key of tokens.
pub(crate) struct Jwt {
    method: Method,
    ttl: Duration,
    key: Key,
}

enum Key {
    Secret(hmac::Key),
    Pair {
        scheme: Scheme,
        /// Absent on members that only verify tokens.
        private: Option<PrivateKey>,
        public: PublicKey,
    },
}

/// A signing method, by its name in RFC 7518 and 8037.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Method {
    Hs256,
    Hs384,
    Hs512,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Es512,
    EdDsa,
}

impl Method {
    fn parse(name: &str) -> Option<Method> {
        use Method::*;
        let all = [
            Hs256, Hs384, Hs512, Rs256, Rs384, Rs512, Ps256, Ps384, Ps512, Es256, Es384, Es512, EdDsa,
        ];
        all.into_iter().find(|method| method.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Method::Hs256 => "HS256",
            Method::Hs384 => "HS384",
            Method::Hs512 => "HS512",
            Method::Rs256 => "RS256",
            Method::Rs384 => "RS384",
            Method::Rs512 => "RS512",
            Method::Ps256 => "PS256",
            Method::Ps384 => "PS384",
            Method::Ps512 => "PS512",
            Method::Es256 => "ES256",
            Method::Es384 => "ES384",
            Method::Es512 => "ES512",
            Method::EdDsa => "EdDSA",
        }
    }

    fn hmac(self) -> Option<hmac::Algorithm> {
        match self {
            Method::Hs256 => Some(hmac::HMAC_SHA256),
            Method::Hs384 => Some(hmac::HMAC_SHA384),
            Method::Hs512 => Some(hmac::HMAC_SHA512),
            _ => None,
        }
    }

    /// Returns the signature scheme, or `None` if the key type does not match the method.
    fn scheme(self, key: KeyType) -> Option<Scheme> {
        Some(match (self, key) {
            (Method::Rs256, KeyType::Rsa(_)) => Scheme::RsaPkcs1(Hash::Sha256),
            (Method::Rs384, KeyType::Rsa(_)) => Scheme::RsaPkcs1(Hash::Sha384),
            (Method::Rs512, KeyType::Rsa(_)) => Scheme::RsaPkcs1(Hash::Sha512),
            (Method::Ps256, KeyType::Rsa(_)) => Scheme::RsaPss(Hash::Sha256),
            (Method::Ps384, KeyType::Rsa(_)) => Scheme::RsaPss(Hash::Sha384),
            (Method::Ps512, KeyType::Rsa(_)) => Scheme::RsaPss(Hash::Sha512),
            (Method::Es256, KeyType::Ecdsa(Curve::P256)) => Scheme::EcdsaFixed(Hash::Sha256),
            (Method::Es384, KeyType::Ecdsa(Curve::P384)) => Scheme::EcdsaFixed(Hash::Sha384),
            (Method::Es512, KeyType::Ecdsa(Curve::P521)) => Scheme::EcdsaFixed(Hash::Sha512),
            (Method::EdDsa, KeyType::Ed25519) => Scheme::Ed25519,
            _ => return None,
        })
    }
}

impl Jwt {
    /// Parses the options of `--auth-token=jwt,…`. Ignores unknown ones, as etcd does.
    pub(crate) fn open(options: &[(&str, &str)]) -> Result<Jwt, Error> {
        let bad = |reason: &str| Error::BadOptions(reason.to_owned());
        let get = |name: &str| {
            let found = options
                .iter()
                .find(|(known, _)| *known == name)
                .map(|(_, value)| *value);
            found.filter(|value| !value.is_empty())
        };
        let method = Method::parse(get("sign-method").unwrap_or_default())
            .ok_or_else(|| bad("invalid auth signature method"))?;
        let ttl = match get("ttl") {
            Some(ttl) => support::go_duration::parse(ttl).map_err(|_| bad("ttl is not a duration"))?,
            None => TTL_DEFAULT,
        };
        let private = get("priv-key").map(read).transpose()?;
        let public = get("pub-key").map(read).transpose()?;
        let key = match method.hmac() {
            Some(algorithm) => {
                let secret = private.filter(|secret| !secret.is_empty());
                Key::Secret(hmac::Key::new(
                    algorithm,
                    &secret.ok_or_else(|| bad("missing key data"))?,
                ))
            }
            None => key_pair(method, private.as_deref(), public.as_deref()).map_err(Error::BadOptions)?,
        };
        Ok(Jwt { method, ttl, key })
    }

    /// Returns the user of a token with a valid signature that has not expired.
    pub(crate) fn identify(&self, token: &str, unix_seconds: u64) -> Result<Identity, Rejection> {
        self.claims(token, unix_seconds)
            .map(|(identity, _)| identity)
            .ok_or(Rejection::InvalidAuthToken)
    }

    /// Like [`Jwt::identify`], but returns the current revision for a token that no change has revoked.
    ///
    /// A restore reuses auth revisions, so a high one proves nothing. It only decides about a token without a stamp.
    #[seeded_bug(AccountBug::RevisionTrusted, stamp.filter(..) => _.filter(|_| identity.revision < auth.revision))]
    pub(crate) fn identify_in(
        &self,
        auth: &AuthSnapshot,
        token: &str,
        unix_seconds: u64,
    ) -> Option<Identity> {
        let (mut identity, stamp) = self.claims(token, unix_seconds)?;
        if let Some(stamp) = stamp.filter(|_| identity.revision != 0) {
            let is_valid = auth.accepts_stamp(identity.principal(), &stamp);
            identity.revision = auth.revision;
            return is_valid.then_some(identity);
        }
        identity.revision = auth.refresh(identity.principal()).revision;
        (identity.revision == 0 || identity.revision >= auth.revision).then_some(identity)
    }

    /// Also returns the password stamp, which the tokens of etcd and of earlier releases lack.
    fn claims(&self, token: &str, unix_seconds: u64) -> Option<(Identity, Option<String>)> {
        let (message, signature) = token.rsplit_once('.')?;
        let (header, claims) = message.split_once('.')?;
        let header: Value = serde_json::from_slice(&BASE64.decode(header).ok()?).ok()?;
        if header.get("alg")?.as_str()? != self.method.name() {
            return None;
        }
        let signature = BASE64.decode(signature).ok()?;
        match &self.key {
            Key::Secret(key) => hmac::verify(key, message.as_bytes(), &signature).ok()?,
            Key::Pair { scheme, public, .. } => public
                .verify(*scheme, message.as_bytes(), &signature)
                .then_some(())?,
        }
        let claims: Value = serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()?;
        // A time must be a number; without it there is no limit.
        let time = |name: &str| match claims.get(name) {
            None => Some(None),
            Some(time) => time.as_f64().map(Some),
        };
        let now = unix_seconds as f64;
        if time("exp")?.is_some_and(|end| now >= end) || time("nbf")?.is_some_and(|start| now < start) {
            return None;
        }
        let revision = claims
            .get("revision")?
            .as_f64()
            .filter(|revision| *revision >= 0.0)?;
        let identity = Identity {
            user: claims.get("username")?.as_str()?.to_owned(),
            revision: revision as u64,
        };
        let stamp = claims.get("stamp").and_then(Value::as_str);
        Some((identity, stamp.map(str::to_owned)))
    }

    pub(crate) fn sign(
        &self,
        user: &str,
        revision: u64,
        stamp: Option<String>,
        unix_seconds: u64,
    ) -> Result<String, Rejection> {
        let header = json!({ "alg": self.method.name(), "typ": "JWT" });
        let mut claims = json!({
            "exp": unix_seconds.saturating_add(self.ttl.as_secs()),
            "revision": revision,
            "username": user,
        });
        if let Some(stamp) = stamp {
            claims["stamp"] = stamp.into();
        }
        let message = format!(
            "{}.{}",
            BASE64.encode(header.to_string()),
            BASE64.encode(claims.to_string())
        );
        let signature = match &self.key {
            Key::Secret(key) => hmac::sign(key, message.as_bytes()).as_ref().to_vec(),
            Key::Pair {
                scheme,
                private: Some(key),
                ..
            } => {
                // Fails only if the system returns no random bytes.
                key.sign(*scheme, message.as_bytes())
                    .ok_or(Rejection::AuthFailed)?
            }
            Key::Pair { private: None, .. } => return Err(Rejection::TokenVerifyOnly),
        };
        Ok(format!("{message}.{}", BASE64.encode(signature)))
    }

    /// Returns the lifetime of new tokens. Fails on a member that only verifies them.
    pub(crate) fn ttl_of_new_tokens(&self) -> Result<Duration, Rejection> {
        match self.key {
            Key::Pair { private: None, .. } => Err(Rejection::TokenVerifyOnly),
            _ => Ok(self.ttl),
        }
    }
}

impl fmt::Debug for Jwt {
    /// Omits the key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jwt")
            .field("method", &self.method)
            .field("ttl", &self.ttl)
            .finish_non_exhaustive()
    }
}

fn key_pair(method: Method, private: Option<&[u8]>, public: Option<&[u8]>) -> Result<Key, String> {
    // As in etcd, an empty file counts as none.
    let public = public
        .filter(|file| !file.is_empty())
        .map(keys::public)
        .transpose()?;
    let private = private
        .filter(|file| !file.is_empty())
        .map(keys::private)
        .transpose()?;
    let derived = private.as_ref().map(|key| key.public_key().clone());
    if let (Some(derived), Some(public)) = (&derived, &public)
        && derived != public
    {
        return Err("public and private keys don't match".into());
    }
    let public = public.or(derived).ok_or("missing key data")?;
    let kind = if private.is_some() { "private" } else { "public" };
    let scheme = method
        .scheme(public.key_type())
        .filter(|scheme| private.as_ref().is_none_or(|key| key.supports(*scheme)))
        .ok_or_else(|| format!("the {kind} key does not fit {}", method.name()))?;
    Ok(Key::Pair {
        scheme,
        private,
        public,
    })
}

fn read(path: &str) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(|source| Error::KeyFile {
        path: path.to_owned(),
        source,
    })
}
