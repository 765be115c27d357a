//! Reads the keys for JWTs from PEM files. As in etcd, the content of a block decides, not its label.

use x509::{Certificate, PrivateKey, PublicKey, pem};

/// Returns the first private key in a PEM file.
pub(crate) fn private(file: &[u8]) -> Result<PrivateKey, String> {
    for block in pem::parse(file).blocks {
        match PrivateKey::from_der(&block.der) {
            Ok(key) => return Ok(key),
            Err(_) if block.is_encrypted => {
                return Err("the private key is encrypted; decrypt it with `openssl pkey`".to_owned());
            }
            Err(error) if block.label.ends_with("PRIVATE KEY") => {
                return Err(format!("the private key cannot be used: {error}"));
            }
            Err(_) => {}
        }
    }
    Err("no private key in the file of priv-key".to_owned())
}

/// Returns the first public key in a PEM file, or that of the first certificate.
pub(crate) fn public(file: &[u8]) -> Result<PublicKey, String> {
    let unusable = |error| format!("the public key cannot be used: {error}");
    for pem::Block { label, der, .. } in pem::parse(file).blocks {
        let bare = PublicKey::from_der(&der).or_else(|error| PublicKey::from_pkcs1(&der).or(Err(error)));
        let key = match (bare, Certificate::from_der_tolerantly(&der)) {
            (Ok(key), _) => key,
            (_, Ok(certificate)) => certificate.public_key().clone(),
            (Err(error), _) if label.ends_with("PUBLIC KEY") => return Err(unusable(error)),
            (_, Err(error)) if label == "CERTIFICATE" => return Err(unusable(error)),
            _ => continue,
        };
        return key.check_usable().map(|()| key).map_err(unusable);
    }
    Err("no public key in the file of pub-key".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_keys_do_not_panic() {
        let parsed = |der: &[u8]| {
            PrivateKey::from_der(der).is_ok()
                | PublicKey::from_der(der).is_ok()
                | Certificate::from_der(der).is_ok()
        };
        for file in [
            &include_bytes!("../../tests/auth/keys/rsa_cert.pem")[..],
            include_bytes!("../../tests/auth/keys/ec256_cert.pem"),
            include_bytes!("../../tests/auth/keys/ec256.pem"),
            include_bytes!("../../tests/auth/keys/ec384_pkcs8.pem"),
            include_bytes!("../../tests/auth/keys/ec521.pem"),
            include_bytes!("../../tests/auth/keys/ed25519.pem"),
            include_bytes!("../../tests/auth/keys/rsa_public.pem"),
        ] {
            assert!(private(file).is_ok() != public(file).is_ok());
            for pem::Block { der, .. } in pem::parse(file).blocks {
                for cut in 0..der.len() {
                    assert!(!parsed(&der[..cut]));
                    let mut flipped = der.clone();
                    flipped[cut] ^= 0x80;
                    parsed(&flipped);
                }
            }
        }
        assert!(public(b"-----BEGIN CERTIFICATE-----").is_err());
        assert!(private(b"\xff-----BEGIN PRIVATE KEY-----\n*\n-----END PRIVATE KEY-----").is_err());
    }
}
