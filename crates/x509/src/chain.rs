//! Search for a valid chain from a certificate to a trusted CA (RFC 5280, section 6).
//!
//! Unlike in the RFC, and as in Go, the validity period and most constraints of the trusted CA apply too.

use crate::certificate::policies;
use crate::keys::rare;
use crate::{Certificate, Date, Hash, Scheme};

/// Limit of the candidates that a search tries. The other side chooses them, and each costs a signature check.
const CANDIDATES_MAX: usize = 100;

const ANY_PURPOSE: &[u8] = b"\x55\x1d\x25\x00";

/// The role in which a certificate is presented.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// TLS server.
    Server,
    /// TLS client.
    Client,
}

/// The reason why a certificate is not trusted. The messages begin like Go's.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum VerifyError {
    /// No certificate has the name of the issuer.
    #[error("certificate signed by unknown authority")]
    UnknownAuthority,
    /// A certificate has the name of the issuer, but another key.
    #[error("certificate signed by unknown authority (the signature does not match the CA of that name)")]
    BadSignature,
    /// The leaf has expired.
    #[error("certificate has expired or is not yet valid: it was valid until {0}")]
    Expired(Date),
    /// The leaf is not yet valid.
    #[error("certificate has expired or is not yet valid: it is valid from {0}")]
    NotYetValid(Date),
    /// The extended key usage of the leaf excludes the purpose.
    #[error("certificate specifies an incompatible key usage")]
    IncompatibleUsage,
    /// Any other reason, with the certificate that it concerns.
    #[error("{0}")]
    Other(String),
}

/// Trusted CA certificates.
#[derive(Clone, Debug, Default)]
pub struct TrustedRoots(Vec<Certificate>);

impl TrustedRoots {
    /// Trusts these certificates. They need not be self-signed.
    pub fn new(certificates: Vec<Certificate>) -> TrustedRoots {
        TrustedRoots(certificates)
    }

    /// Returns the trusted certificates.
    pub fn certificates(&self) -> &[Certificate] {
        &self.0
    }

    /// Checks that a certificate is trusted itself, or has a valid chain to a trusted one. The intermediates may be in
    /// any order, and may include unrelated certificates.
    pub fn verify(
        &self,
        leaf: &Certificate,
        intermediates: &[Certificate],
        purpose: Purpose,
        now: Date,
    ) -> Result<(), VerifyError> {
        self.search(leaf, intermediates, purpose, now, false).map(drop)
    }

    /// Like [`TrustedRoots::verify`], but also accepts a chain that only Go's stricter rules reject. Returns Go's reason for
    /// such a chain.
    ///
    /// A CA needs no `keyCertSign`. A self-signed trusted CA is not limited by its own path length, purposes or unknown
    /// extensions, as in RFC 5280. It needs no basic constraints unless it has the names or purposes of a leaf.
    pub fn verify_tolerantly(
        &self,
        leaf: &Certificate,
        intermediates: &[Certificate],
        purpose: Purpose,
        now: Date,
    ) -> Result<Option<String>, VerifyError> {
        let search = |is_tolerant| self.search(leaf, intermediates, purpose, now, is_tolerant);
        match search(false) {
            // Tolerance concerns no signatures, times or names.
            Err(VerifyError::Other(reason)) => search(true).map(|_| Some(reason)),
            result => result,
        }
    }

    /// Returns the first flaw in the certificates of a valid chain.
    fn search(
        &self,
        leaf: &Certificate,
        intermediates: &[Certificate],
        purpose: Purpose,
        now: Date,
        is_tolerant: bool,
    ) -> Result<Option<String>, VerifyError> {
        if now < leaf.not_before() {
            return Err(VerifyError::NotYetValid(leaf.not_before()));
        }
        if now > leaf.not_after() {
            return Err(VerifyError::Expired(leaf.not_after()));
        }
        // Name constraints restrict the certificates below, and a leaf has none.
        if !(is_tolerant && leaf.extensions.unhandled.as_deref() == Some("2.5.29.30")) {
            check_critical_extensions(leaf).map_err(VerifyError::Other)?;
        }
        if !allows(leaf, purpose) {
            return Err(VerifyError::IncompatibleUsage);
        }
        if self.0.contains(leaf) {
            return Ok(flaw(leaf));
        }
        let mut search = Search {
            roots: &self.0,
            intermediates,
            purpose,
            now,
            is_tolerant,
            chain: vec![leaf],
            tried: 0,
            failure: VerifyError::UnknownAuthority,
        };
        match search.extend(leaf) {
            true => Ok(search.chain.into_iter().find_map(flaw)),
            false => Err(search.failure),
        }
    }
}

/// Depth-first search for a chain.
struct Search<'a> {
    roots: &'a [Certificate],
    intermediates: &'a [Certificate],
    purpose: Purpose,
    now: Date,
    is_tolerant: bool,
    /// From the leaf upwards.
    chain: Vec<&'a Certificate>,
    tried: usize,
    /// The most specific reason so far why a candidate failed.
    failure: VerifyError,
}

impl<'a> Search<'a> {
    /// Returns whether the chain, which ends with `child`, can be completed.
    fn extend(&mut self, child: &Certificate) -> bool {
        for (pool, is_root) in [(self.roots, true), (self.intermediates, false)] {
            for issuer in candidates(pool, child) {
                self.tried += 1;
                if self.tried > CANDIDATES_MAX {
                    self.failure = VerifyError::Other(format!(
                        "no valid chain among the first {CANDIDATES_MAX} candidates"
                    ));
                    return false;
                }
                if self.chain.iter().any(|earlier| is_same_entity(earlier, issuer)) {
                    continue;
                }
                match self.try_issuer(child, issuer, is_root) {
                    Ok(true) => return true,
                    Ok(false) => {}
                    Err(_) if matches!(self.failure, VerifyError::Other(_)) => {}
                    Err(failure) => self.failure = failure,
                }
            }
        }
        false
    }

    fn try_issuer(
        &mut self,
        child: &Certificate,
        issuer: &'a Certificate,
        is_root: bool,
    ) -> Result<bool, VerifyError> {
        let unknown =
            |reason: String| VerifyError::Other(format!("{} ({reason})", VerifyError::UnknownAuthority));
        let scheme = child.scheme.clone();
        let scheme =
            scheme.map_err(|error| unknown(format!("certificate {:?}: {error}", child.subject())))?;
        let key = issuer.public_key();
        key.check_usable()
            .map_err(|error| unknown(format!("CA {:?}: {error}", issuer.subject())))?;
        if scheme == Scheme::Ecdsa(Hash::Sha512) {
            rare::check_available("ECDSA with SHA-512")
                .map_err(|error| unknown(format!("certificate {:?}: {error}", child.subject())))?;
        }
        if !key.verify(scheme, &child.signed, &child.signature) {
            return Err(VerifyError::BadSignature);
        }
        self.check_issuer(issuer, is_root)
            .map_err(|reason| VerifyError::Other(format!("{reason} (CA {:?})", issuer.subject())))?;
        self.chain.push(issuer);
        let result = match is_root {
            true => check_chain(&self.chain)
                .map(|()| true)
                .map_err(VerifyError::Other),
            false => Ok(self.extend(issuer)),
        };
        if result != Ok(true) {
            self.chain.pop();
        }
        result
    }

    /// Checks that a certificate may be the next one in the chain.
    fn check_issuer(&self, issuer: &Certificate, is_root: bool) -> Result<(), String> {
        let extensions = &issuer.extensions;
        if self.now < issuer.not_before() {
            return Err(VerifyError::NotYetValid(issuer.not_before()).to_string());
        }
        if self.now > issuer.not_after() {
            return Err(VerifyError::Expired(issuer.not_after()).to_string());
        }
        let unauthorized = |reason| {
            Err(format!(
                "certificate is not authorized to sign other certificates: {reason}"
            ))
        };
        let is_exempt = self.is_tolerant && is_root && issuer.issuer == issuer.subject;
        // The key of a leaf in the CA file must not be able to make other users.
        let is_leaf = extensions.names != Default::default() || !extensions.purposes.is_empty();
        // Older versions cannot have extensions, so such a certificate is a CA only if it is trusted.
        let is_implied_ca = (is_root && !issuer.is_version_3) || (is_exempt && !is_leaf);
        if !extensions.is_ca.unwrap_or(is_implied_ca) {
            return unauthorized("it lacks the basic constraint CA:TRUE");
        }
        if is_exempt {
            return Ok(());
        }
        if extensions.forbids_signing_certificates && !self.is_tolerant {
            return unauthorized("its key usage lacks keyCertSign");
        }
        let intermediates = self.chain.len() as u64 - 1;
        if extensions.path_length.is_some_and(|limit| intermediates > limit) {
            return Err("too many intermediates for path length constraint".to_owned());
        }
        if !allows(issuer, self.purpose) {
            return Err(VerifyError::IncompatibleUsage.to_string());
        }
        check_critical_extensions(issuer)
    }
}

fn flaw(certificate: &Certificate) -> Option<String> {
    let flaw = certificate.flaw.as_ref()?;
    Some(format!("{flaw} (certificate {:?})", certificate.subject()))
}

/// Returns the certificates with the name of a certificate's issuer, the likeliest first. Key identifiers are only hints.
fn candidates<'a>(pool: &'a [Certificate], child: &Certificate) -> Vec<&'a Certificate> {
    let mut found: Vec<&Certificate> = Vec::new();
    for candidate in pool.iter().filter(|candidate| candidate.subject == child.issuer) {
        if !found.contains(&candidate) {
            found.push(candidate);
        }
    }
    let wanted = &child.extensions.authority_key_id;
    found.sort_by_key(|candidate| {
        let id = &candidate.extensions.subject_key_id;
        (id != wanted, !id.is_empty() && !wanted.is_empty())
    });
    found
}

/// Returns whether a chain with both certificates would have a loop.
fn is_same_entity(a: &Certificate, b: &Certificate) -> bool {
    a.subject == b.subject && a.public_key() == b.public_key() && a.extensions.names == b.extensions.names
}

fn allows(certificate: &Certificate, purpose: Purpose) -> bool {
    let wanted: &[u8] = match purpose {
        Purpose::Server => b"\x2b\x06\x01\x05\x05\x07\x03\x01",
        Purpose::Client => b"\x2b\x06\x01\x05\x05\x07\x03\x02",
    };
    let purposes = &certificate.extensions.purposes;
    purposes.is_empty() || purposes.iter().any(|oid| oid == wanted || oid == ANY_PURPOSE)
}

fn check_critical_extensions(certificate: &Certificate) -> Result<(), String> {
    match &certificate.extensions.unhandled {
        Some(oid) => Err(format!("unhandled critical extension {oid}")),
        None => Ok(()),
    }
}

/// Applies the rules that need the whole chain.
fn check_chain(chain: &[&Certificate]) -> Result<(), String> {
    for (position, ca) in chain.iter().enumerate() {
        let Some(constraints) = &ca.extensions.name_constraints else {
            continue;
        };
        for below in &chain[..position] {
            constraints.check(&below.extensions.names).map_err(|reason| {
                format!(
                    "a root or intermediate certificate is not authorized to sign for this name: {reason} (CA {:?})",
                    ca.subject()
                )
            })?;
        }
    }
    match policies::are_valid(chain) {
        true => Ok(()),
        false => Err(
            "no valid chains built: the certificate policies do not meet the policy constraints".to_owned(),
        ),
    }
}
