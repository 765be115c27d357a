//! Test CAs and certificates in files.

use net::tls::KeyPairPaths;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SanType,
    SerialNumber,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tempfile::TempDir;
use time::OffsetDateTime;

const DAY: Duration = Duration::from_secs(24 * 3600);

/// CA with a directory for its files.
pub(super) struct TestCa {
    pub dir: TempDir,
    issuer: Issuer<'static, KeyPair>,
}

/// Contents of a certificate.
#[derive(Clone)]
pub(super) struct Leaf {
    pub name: String,
    pub hosts: Vec<String>,
    pub serial: u64,
    pub from: i64,
    pub until: i64,
    pub client: bool,
    pub authority: bool,
}

impl Leaf {
    /// Returns a certificate for localhost that is valid now, for servers and clients.
    pub(super) fn new(name: &str) -> Leaf {
        Leaf {
            name: name.to_owned(),
            hosts: vec!["localhost".into(), "127.0.0.1".into()],
            serial: 7,
            from: -1,
            until: 1,
            client: true,
            authority: false,
        }
    }

    fn params(&self) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params
            .distinguished_name
            .push(DnType::CommonName, self.name.as_str());
        params.serial_number = Some(SerialNumber::from(self.serial));
        params.not_before = day(self.from);
        params.not_after = day(self.until);
        for host in &self.hosts {
            params.subject_alt_names.push(match host.parse() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(host.as_str().try_into().unwrap()),
            });
        }
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        if self.client {
            params
                .extended_key_usages
                .push(ExtendedKeyUsagePurpose::ClientAuth);
        }
        if self.authority {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.key_usages = vec![
                KeyUsagePurpose::KeyCertSign,
                KeyUsagePurpose::CrlSign,
                KeyUsagePurpose::DigitalSignature,
            ];
            params.extended_key_usages.clear();
        }
        params
    }
}

#[expect(clippy::disallowed_methods, reason = "rustls asks the machine's clock")]
pub(super) fn now() -> SystemTime {
    SystemTime::now()
}

fn day(days: i64) -> OffsetDateTime {
    let distance = DAY * days.unsigned_abs() as u32;
    OffsetDateTime::from(if days < 0 {
        now() - distance
    } else {
        now() + distance
    })
}

impl TestCa {
    pub(super) fn new() -> TestCa {
        TestCa::with(|_| {})
    }

    /// Returns a CA whose own certificate is changed.
    pub(super) fn with(change: fn(&mut CertificateParams)) -> TestCa {
        TestCa::named("authority", change)
    }

    pub(super) fn named(name: &str, change: fn(&mut CertificateParams)) -> TestCa {
        let dir = TempDir::new().unwrap();
        let leaf = Leaf {
            authority: true,
            hosts: Vec::new(),
            ..Leaf::new(name)
        };
        let (key, mut params) = (KeyPair::generate().unwrap(), leaf.params());
        change(&mut params);
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(dir.path().join("ca.pem"), certificate.pem()).unwrap();
        let issuer = Issuer::new(leaf.params(), key);
        TestCa { dir, issuer }
    }

    /// Returns a CA that this one has signed.
    pub(super) fn intermediate(&self, serial: u64) -> TestCa {
        let leaf = Leaf {
            authority: true,
            hosts: Vec::new(),
            serial,
            ..Leaf::new("intermediate")
        };
        let (dir, key) = (TempDir::new().unwrap(), KeyPair::generate().unwrap());
        let certificate = leaf.params().signed_by(&key, &self.issuer).unwrap();
        std::fs::write(dir.path().join("ca.pem"), certificate.pem()).unwrap();
        let issuer = Issuer::new(leaf.params(), key);
        TestCa { dir, issuer }
    }

    pub(super) fn file(&self) -> PathBuf {
        self.dir.path().join("ca.pem")
    }

    /// Issues a certificate with its key, and replaces existing files of that name.
    pub(super) fn issue_as(&self, file: &str, leaf: &Leaf) -> KeyPairPaths {
        let key = KeyPair::generate().unwrap();
        let certificate = leaf.params().signed_by(&key, &self.issuer).unwrap();
        write(self.dir.path(), file, &certificate.pem(), &key)
    }

    pub(super) fn issue(&self, leaf: &Leaf) -> KeyPairPaths {
        self.issue_as(&leaf.name, leaf)
    }

    /// Writes a revocation list with these serial numbers. Its validity period is long over.
    pub(super) fn revoke(&self, serials: &[u64]) -> PathBuf {
        let path = self.dir.path().join("revoked.crl");
        std::fs::write(&path, self.revocation_list(serials).der()).unwrap();
        path
    }

    pub(super) fn revocation_list(&self, serials: &[u64]) -> rcgen::CertificateRevocationList {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: day(-9),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: day(-10),
            next_update: day(-5),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).unwrap()
    }
}

/// Generates a self-signed certificate.
pub(super) fn self_signed_leaf(dir: &Path, leaf: &Leaf) -> KeyPairPaths {
    let key = KeyPair::generate().unwrap();
    let certificate = leaf.params().self_signed(&key).unwrap();
    write(dir, &leaf.name, &certificate.pem(), &key)
}

fn write(dir: &Path, name: &str, certificate: &str, key: &KeyPair) -> KeyPairPaths {
    let pair = KeyPairPaths {
        certificate: dir.join(format!("{name}.pem")),
        key: dir.join(format!("{name}.key")),
    };
    std::fs::write(&pair.certificate, certificate).unwrap();
    std::fs::write(&pair.key, key.serialize_pem()).unwrap();
    pair
}
