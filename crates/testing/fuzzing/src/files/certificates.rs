//! Certificates of peers, and files with certificates, keys and revocation lists.

use net::tls::{KeyPairPaths, Options, Server};
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;
use tempfile::TempDir;

struct Fixture {
    valid: KeyPairPaths,
    _dir: TempDir,
}

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let dir = crate::scratch::directory();
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).expect("a certificate");
    let write = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("a temporary file can be written");
        path
    };
    Fixture {
        valid: KeyPairPaths {
            certificate: write("certificate.pem", made.cert.pem()),
            key: write("key.pem", made.signing_key.serialize_pem()),
        },
        _dir: dir,
    }
});

/// Parses a certificate or a PEM file, as the first byte selects.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, body)) = data.split_first() else {
        return false;
    };
    if kind % 4 == 0 {
        return certificate(body);
    }
    let file = crate::scratch::file("pem", body);
    let mut options = Options {
        certificate: Some(FIXTURE.valid.clone()),
        ..Options::default()
    };
    match kind % 4 {
        1 => options.crl = Some(file),
        2 => options.trusted_ca = Some(file),
        _ => options.certificate = Some(pair(file)),
    }
    Server::new(options).is_ok()
}

fn pair(file: PathBuf) -> KeyPairPaths {
    KeyPairPaths {
        certificate: file.clone(),
        key: file,
    }
}

fn certificate(body: &[u8]) -> bool {
    let Some(certificate) = net::tls::Certificate::parse(&body.to_vec().into()) else {
        return false;
    };
    for origin in [[127, 0, 0, 1].into(), [10, 1, 2, 3].into()] {
        let _ = certificate.needs_resolver(origin);
        let _ = certificate.check_origin(origin, &EmptyResolver);
    }
    true
}

/// Resolver that finds neither names nor addresses.
struct EmptyResolver;

impl net::tls::Resolver for EmptyResolver {
    fn names(&self, _: IpAddr) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn addresses(&self, _: &str) -> io::Result<Vec<IpAddr>> {
        Ok(Vec::new())
    }
}
