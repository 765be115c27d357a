//! Loads certificates and keys from PEM files, by the rules of etcd.

use crate::tls::verify::RSA_BITS_MAX;
use crate::tls::verify::signatures::HandshakeKey;
use crate::tls::{Error, KeyPairPaths};
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use std::path::Path;
use std::sync::Arc;
use x509::{Certificate, KeyType, PrivateKey, TrustedRoots, pem};

/// Reads a file.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(|source| Error::Read {
        path: path.to_owned(),
        source,
    })
}

/// Reads a PEM file, and logs its damaged blocks.
fn read_pem(path: &Path) -> Result<pem::File, Error> {
    let file = pem::parse(&read(path)?);
    for line in &file.damaged {
        tracing::warn!(path = %path.display(), line, "ignoring damaged PEM block");
    }
    Ok(file)
}

pub(crate) fn unusable(path: &Path, what: &'static str, reason: impl ToString) -> Error {
    Error::Content {
        path: path.to_owned(),
        what,
        reason: reason.to_string(),
    }
}

/// Describes a file that lacks a block.
fn lacks(file: &pem::File, label: &str) -> String {
    let damage = file
        .damaged
        .first()
        .map(|line| format!("; the block in line {line} is damaged"));
    format!("the file has no PEM block {label}{}", damage.unwrap_or_default())
}

/// The certificates that one side presents.
pub(crate) struct Chain {
    pub(crate) leaf: Certificate,
    /// The leaf and the intermediates. Only the other side needs to understand the intermediates.
    pub(crate) der: Vec<CertificateDer<'static>>,
}

/// Loads all certificates of a PEM file, at least one.
pub(crate) fn chain(path: &Path) -> Result<Chain, Error> {
    let file = read_pem(path)?;
    let blocks = file.blocks.iter().filter(|block| block.label == "CERTIFICATE");
    let der: Vec<_> = blocks
        .map(|block| CertificateDer::from(block.der.clone()))
        .collect();
    let first = der
        .first()
        .ok_or_else(|| unusable(path, "certificate", lacks(&file, "CERTIFICATE")))?;
    let leaf = Certificate::from_der_tolerantly(first)
        .map_err(|error| unusable(path, "certificate", format!("x509: {error}")))?;
    Ok(Chain { leaf, der })
}

/// Loads the first private key of a PEM file.
fn private_key(path: &Path) -> Result<PrivateKey, Error> {
    let file = read_pem(path)?;
    let is_key = |block: &&pem::Block| block.label == "PRIVATE KEY" || block.label.ends_with(" PRIVATE KEY");
    let key = match file.blocks.iter().find(is_key) {
        None => Err(lacks(&file, "PRIVATE KEY")),
        Some(block) => PrivateKey::from_der(&block.der).map_err(|error| match block.is_encrypted {
            true => "the key is encrypted; decrypt it with `openssl pkey`".to_owned(),
            false => error.to_string(),
        }),
    };
    key.map_err(|reason| unusable(path, "private key", reason))
}

/// Loads a certificate chain and its private key.
pub(crate) fn certified_key(pair: &KeyPairPaths) -> Result<Arc<CertifiedKey>, Error> {
    let chain = chain(&pair.certificate)?;
    let key = private_key(&pair.key)?;
    if key.public_key() != chain.leaf.public_key() {
        return Err(Error::Mismatch {
            certificate: pair.certificate.clone(),
            key: pair.key.clone(),
        });
    }
    if let KeyType::Rsa(bits) = key.public_key().key_type()
        && !(2048..=RSA_BITS_MAX).contains(&bits)
    {
        tracing::warn!(
            path = %pair.key.display(),
            bits,
            "RSA key is outside 2048 to 8192 bits; many clients will reject it"
        );
    }
    Ok(Arc::new(CertifiedKey::new(
        chain.der,
        Arc::new(HandshakeKey::new(key)),
    )))
}

/// Loads the CA certificates of a file, or the system's. As in etcd, there may be none.
pub(crate) fn trusted_roots(path: Option<&Path>) -> Result<TrustedRoots, Error> {
    let Some(path) = path else {
        // Some systems have a few that cannot be parsed. The others are still usable.
        let system = rustls_native_certs::load_native_certs().certs;
        let parsed = system
            .iter()
            .filter_map(|der| Certificate::from_der_tolerantly(der).ok());
        return Ok(TrustedRoots::new(parsed.collect()));
    };
    let mut certificates = Vec::new();
    // etcd ignores the labels in this file.
    for pem::Block { label, der, line, .. } in read_pem(path)?.blocks {
        match Certificate::from_der_tolerantly(&der) {
            Ok(certificate) => certificates.push(certificate),
            Err(error) if label == "CERTIFICATE" => {
                return Err(unusable(
                    path,
                    "CA certificate",
                    format!("line {line}: x509: {error}"),
                ));
            }
            Err(_) => tracing::warn!(path = %path.display(), line, label, "ignoring PEM block in CA file"),
        }
    }
    Ok(TrustedRoots::new(certificates))
}

/// Returns the error for a CA file without certificates.
pub(crate) fn no_roots(path: &Path) -> Error {
    let file = pem::parse(&read(path).unwrap_or_default());
    unusable(path, "CA certificate", lacks(&file, "CERTIFICATE"))
}
