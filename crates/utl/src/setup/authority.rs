//! Issues certificates. They use P-256 and have the extensions that the strictest client, Python 3.13, asks for.
//!
//! The peer port has a CA of its own. So no client can act as a member, and a new member needs no change on the others,
//! which a list of allowed names would.

use crate::Result;
use ctl::Failure;
use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, RevokedCertParams,
};
use std::collections::BTreeSet;
use time::OffsetDateTime;
use x509::{Certificate, Date, PublicKey, Purpose, TrustedRoots};

/// The names of the files with each certificate and its key, without `.pem` and `.key`.
pub(super) const CA: &str = "ca";
pub(super) const PEER_CA: &str = "peer-ca";
pub(super) const SERVER: &str = "server";
pub(super) const PEER: &str = "peer";

const DAY_SECS: i64 = 86_400;
const CA_DAYS: i64 = 20 * 365;
/// Replacing a CA takes a round through all applications, so the warning comes a whole renewal period ahead.
const CA_WARNING_DAYS: u16 = 365;
/// Begins the common name of each CA that this tool has made.
pub(super) const CA_PREFIX: &str = "Quorate ";
const PROXY_PREFIX: &str = "proxy ";
/// Certificates become valid this long before they are issued, because new machines often have the wrong time zone.
const LEEWAY_SECS: i64 = DAY_SECS;
/// The last second of the year 9999. Members enforce an expired revocation list, but other programs reject everyone.
const NEVER_SECS: i64 = 253_402_300_799;
/// For SSH tunnels, and for members that share a machine in a test.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The names and contents of files.
pub(super) type Files = Vec<(String, String)>;

#[derive(Clone, Copy)]
pub(super) struct Validity {
    pub(crate) now_secs: i64,
    pub(crate) days: u16,
}

/// A certificate and its block in a file.
#[derive(Clone)]
pub(super) struct PemCertificate {
    pub(crate) certificate: Certificate,
    pub(crate) pem: String,
}

pub(super) struct Authority {
    name: &'static str,
    /// Can have further certificates while the CA is being replaced.
    pem: String,
    /// The certificates in `pem`.
    pub(crate) trusted: Vec<PemCertificate>,
    /// The one that belongs to the key.
    pub(crate) certificate: Certificate,
    /// `None` if the folder lacks the key, as a clone from git does.
    issuer: Option<Issuer<'static, KeyPair>>,
}

pub(super) struct Authorities {
    pub(crate) clients: Authority,
    /// The same as `clients`, except while the CAs are being replaced.
    pub(crate) servers: Authority,
    pub(crate) peers: Authority,
}

/// Returns the files of two new CAs, and an `initial-cluster-token` that no other cluster has.
pub(super) fn generate(now_secs: i64) -> Result<(Files, String)> {
    let (mut files, mut token) = (Files::new(), String::new());
    for (name, port) in [(CA, "client"), (PEER_CA, "peer")] {
        let key = KeyPair::generate().map_err(Failure::error)?;
        // Unique, so that clients can trust two clusters, or an old and a new CA.
        let mut params = ca_params(&format!("{CA_PREFIX}{port} CA {}", label(&key)));
        params.not_before = time(now_secs - LEEWAY_SECS);
        params.not_after = time(now_secs + CA_DAYS * DAY_SECS);
        files.extend(pair(
            name,
            params.self_signed(&key).map_err(Failure::error)?.pem(),
            &key,
        ));
        token = format!("quorate-{}", label(&key));
    }
    Ok((files, token))
}

impl Authorities {
    /// Returns whether a certificate is from one of the CAs, or from their predecessors while those are still trusted.
    pub(super) fn has_issued(&self, certificate: &Certificate) -> bool {
        [&self.clients, &self.peers].into_iter().any(|own| {
            let mut trusted = own.trusted.iter().map(|ca| &ca.certificate);
            trusted.any(|ca| (own.is(ca) || is_generated(ca)) && is_signed_by(certificate, ca))
        })
    }

    /// Returns a paragraph if a CA expires soon, or shortens the life of the certificates.
    pub(super) fn expiry_warning(&self, validity: Validity) -> Option<String> {
        let [clients, peers] = [&self.clients, &self.peers].map(|own| own.certificate.not_after().0);
        let days = i64::from(validity.days.max(CA_WARNING_DAYS));
        (clients.min(peers) < validity.now_secs + days * DAY_SECS).then(|| {
            format!(
                "\nWarning: the CA expires on {}, and no certificate works after that. Before then, replace it with \
                 `setup renew --ca`.\n",
                time(clients.min(peers)).date()
            )
        })
    }

    /// Returns when a certificate that is issued now stops working.
    pub(super) fn expiry(&self, validity: Validity) -> OffsetDateTime {
        time(self.clients.expiry(validity).min(self.peers.expiry(validity)))
    }

    pub(super) fn member(&self, name: &str, hosts: &[String], validity: Validity) -> Result<Files> {
        let trusted = vec![self.clients.trust_file(), self.peers.trust_file()];
        Ok([
            trusted,
            self.server(name, hosts, validity)?,
            self.peer(name, hosts, validity)?,
        ]
        .concat())
    }

    /// etcd's JSON gateway and a joining replica present this certificate as clients, so it must not name a user.
    pub(super) fn server(&self, name: &str, hosts: &[String], validity: Validity) -> Result<Files> {
        let subject = subject(name, false);
        (self.servers).issue(
            SERVER,
            subject,
            &with_loopback(hosts),
            &[ServerAuth, ClientAuth],
            validity,
        )
    }

    pub(super) fn peer(&self, name: &str, hosts: &[String], validity: Validity) -> Result<Files> {
        let (ca, subject) = (&self.peers, subject(name, true));
        ca.issue(
            PEER,
            subject,
            &with_loopback(hosts),
            &[ServerAuth, ClientAuth],
            validity,
        )
    }

    pub(super) fn client(&self, name: &str, is_user: bool, validity: Validity) -> Result<Files> {
        let purposes = vec![ClientAuth];
        let mut files = self
            .clients
            .issue(name, subject(name, is_user), &[], &purposes, validity)?;
        files.push(self.clients.trust_file());
        Ok(files)
    }
}

impl Authority {
    pub(super) fn load(name: &'static str, pem: String, key: Option<&str>) -> Result<Authority> {
        let unusable = |reason: String| Failure::error(format!("{name}.pem {reason}"));
        let first = parse(&pem).map_err(unusable)?;
        let trusted = parse_all(&pem).map_err(unusable)?;
        let public_key = key.and_then(|key| public_key(key.as_bytes()));
        let mut all = trusted.iter().map(|ca| &ca.certificate);
        let certificate = all.find(|ca| Some(ca.public_key()) == public_key.as_ref());
        let certificate = certificate.cloned().unwrap_or(first);
        let key = key.map(KeyPair::from_pem).transpose();
        let key =
            key.map_err(|error| Failure::error(format!("{name}.key has no usable private key: {error}")))?;
        let params = ca_params(certificate.common_name().unwrap_or_default());
        Ok(Authority {
            name,
            pem,
            trusted,
            certificate,
            issuer: key.map(|key| Issuer::new(params, key)),
        })
    }

    /// Returns the same CA, with other certificates in its file.
    pub(super) fn trusting(self, trusted: Vec<PemCertificate>) -> Authority {
        let pem = trusted.iter().map(|ca| &*ca.pem).collect();
        Authority { pem, trusted, ..self }
    }

    fn issuer(&self) -> Result<&Issuer<'static, KeyPair>> {
        self.issuer.as_ref().ok_or_else(|| {
            Failure::error(format!(
                "{}.key is missing from the folder ca, and nothing was changed. Copy the private keys there, or replace the \
                 CAs with `setup renew --ca` if they are lost",
                self.name
            ))
        })
    }

    pub(super) fn trust_file(&self) -> (String, String) {
        (self.file(), self.pem.clone())
    }

    pub(super) fn has_signed(&self, certificate: &Certificate) -> bool {
        is_signed_by(certificate, &self.certificate)
    }

    /// Returns the name of the file with the trusted certificates.
    pub(super) fn file(&self) -> String {
        format!("{}.pem", self.name)
    }

    /// Returns whether a certificate is that of the CA that signs, perhaps with other dates.
    pub(super) fn is(&self, other: &Certificate) -> bool {
        other.public_key() == self.certificate.public_key()
            && other.subject_der() == self.certificate.subject_der()
    }

    /// Returns whether one of the trusted CAs has signed a certificate.
    pub(super) fn accepts(&self, certificate: &Certificate) -> bool {
        (self.trusted.iter()).any(|ca| is_signed_by(certificate, &ca.certificate))
    }

    fn expiry(&self, validity: Validity) -> i64 {
        (validity.now_secs + i64::from(validity.days) * DAY_SECS).min(self.certificate.not_after().0)
    }

    pub(super) fn revocation_list(&self, serials: &BTreeSet<Vec<u8>>, now_secs: i64) -> Result<String> {
        let date = time(now_secs - LEEWAY_SECS);
        let entry = |serial: &Vec<u8>| RevokedCertParams {
            serial_number: serial.clone().into(),
            revocation_time: date,
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date,
            next_update: time(NEVER_SECS),
            // A list only grows.
            crl_number: (serials.len() as u64 + 1).into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = params.signed_by(self.issuer()?).map_err(Failure::error)?;
        list.pem().map_err(Failure::error)
    }

    fn issue(
        &self,
        file: &str,
        subject: DistinguishedName,
        hosts: &[String],
        purposes: &[ExtendedKeyUsagePurpose],
        validity: Validity,
    ) -> Result<Files> {
        let mut params = CertificateParams::new(hosts).map_err(Failure::error)?;
        params.distinguished_name = subject;
        params.not_before = time(validity.now_secs - LEEWAY_SECS);
        params.not_after = time(self.expiry(validity));
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = purposes.to_vec();
        // rcgen derives the serial number from the key, so each certificate needs a new one.
        let key = KeyPair::generate().map_err(Failure::error)?;
        let pem = params
            .signed_by(&key, self.issuer()?)
            .map_err(Failure::error)?
            .pem();
        // Finds a CA that has expired, has another key, or was not made by this tool.
        let roots = TrustedRoots::new(vec![self.certificate.clone()]);
        let issued = parse(&pem).map_err(Failure::error)?;
        roots
            .verify(&issued, &[], Purpose::Client, Date(validity.now_secs))
            .map_err(|error| {
                Failure::error(format!(
                    "{name}.pem and {name}.key do not issue valid certificates: {error}",
                    name = self.name
                ))
            })?;
        Ok(pair(file, pem, &key))
    }
}

/// Returns the certificate and the key with which a proxy serves its application.
///
/// No CA signs it, because the application could then pose as a member, or as the proxy of its neighbor. The application
/// trusts the certificate itself, and reads it only when it starts, so it lasts as long as a CA.
pub(super) fn proxy(file: &str, now_secs: i64) -> Result<Files> {
    let key = KeyPair::generate().map_err(Failure::error)?;
    let mut params = CertificateParams::new(LOOPBACK.map(str::to_owned)).map_err(Failure::error)?;
    params.distinguished_name = subject(&format!("{PROXY_PREFIX}{}", label(&key)), false);
    params.not_before = time(now_secs - LEEWAY_SECS);
    params.not_after = time(now_secs + CA_DAYS * DAY_SECS);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ServerAuth];
    let pem = params.self_signed(&key).map_err(Failure::error)?.pem();
    Ok(pair(file, pem, &key))
}

/// Returns the first certificate of a file, or the end of a sentence about that file.
pub(super) fn parse(pem: &str) -> Result<Certificate, String> {
    let blocks = x509::pem::parse(pem.as_bytes()).blocks;
    let first = blocks.iter().find(|block| block.label == "CERTIFICATE");
    let first = first.ok_or("contains no certificate")?;
    Certificate::from_der(&first.der).map_err(|error| format!("is damaged: {error}"))
}

/// Returns all certificates of a file, or the end of a sentence about that file.
pub(super) fn parse_all(text: &str) -> Result<Vec<PemCertificate>, String> {
    let file = x509::pem::parse(text.as_bytes());
    if let Some(line) = file.damaged.first() {
        return Err(format!("is damaged in line {line}"));
    }
    let lines = Vec::from_iter(text.split('\n'));
    let read = |block: &x509::pem::Block| {
        let certificate = Certificate::from_der_tolerantly(&block.der)
            .map_err(|error| format!("is damaged in line {}: {error}", block.line))?;
        let inner = lines[block.line..]
            .iter()
            .take_while(|line| !line.contains("-----END "));
        let inner = String::from_iter(inner.map(|line| format!("{}\n", line.trim_end())));
        let pem = format!("-----BEGIN CERTIFICATE-----\n{inner}-----END CERTIFICATE-----\n");
        Ok(PemCertificate { certificate, pem })
    };
    let blocks = file.blocks.iter().filter(|block| block.label == "CERTIFICATE");
    blocks.map(read).collect()
}

/// Returns whether a CA has signed a certificate, even if one of them has expired since.
fn is_signed_by(certificate: &Certificate, ca: &Certificate) -> bool {
    let date = certificate.not_before().max(ca.not_before());
    let roots = TrustedRoots::new(vec![ca.clone()]);
    let is_valid = |purpose| roots.verify(certificate, &[], purpose, date).is_ok();
    is_valid(Purpose::Client) || is_valid(Purpose::Server)
}

/// Returns whether this tool has made a CA.
pub(super) fn is_generated(ca: &Certificate) -> bool {
    ca.common_name().is_some_and(|name| name.starts_with(CA_PREFIX))
}

/// Returns whether [`proxy`] has made a certificate.
pub(super) fn is_generated_proxy(certificate: &Certificate) -> bool {
    certificate.common_name().is_none()
        && holder(certificate).is_some_and(|name| name.starts_with(PROXY_PREFIX))
}

/// Returns the public part of the first private key in a file.
pub(super) fn public_key(file: &[u8]) -> Option<PublicKey> {
    let blocks = x509::pem::parse(file).blocks;
    let key = (blocks.iter()).find_map(|block| x509::PrivateKey::from_der(&block.der).ok())?;
    Some(key.public_key().clone())
}

/// Returns the name of the member or the client. The inverse of [`subject`].
pub(super) fn holder(certificate: &Certificate) -> Option<String> {
    let name = certificate.common_name().map(str::to_owned);
    name.or_else(|| Some(certificate.subject().strip_prefix("OU=")?.to_owned()))
}

/// Returns the hosts for which a certificate is valid.
pub(super) fn hosts(certificate: &Certificate) -> Vec<String> {
    let addresses = certificate.ip_addresses().iter().map(ToString::to_string);
    addresses.chain(certificate.dns_names().iter().cloned()).collect()
}

pub(super) fn is_loopback(host: &str) -> bool {
    LOOPBACK.contains(&host)
}

fn with_loopback(hosts: &[String]) -> Vec<String> {
    let named = hosts.iter().map(String::as_str).filter(|host| !is_loopback(host));
    named.chain(LOOPBACK).map(str::to_owned).collect()
}

fn ca_params(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn subject(name: &str, has_common_name: bool) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    if has_common_name {
        subject.push(DnType::CommonName, name);
    } else {
        subject.push(DnType::OrganizationalUnitName, name);
    }
    subject
}

fn pair(name: &str, certificate: String, key: &KeyPair) -> Files {
    vec![
        (format!("{name}.key"), key.serialize_pem()),
        (format!("{name}.pem"), certificate),
    ]
}

/// Returns random digits that belong to a key, and are no secret.
fn label(key: &KeyPair) -> String {
    hex::encode(Vec::from_iter(key.der_bytes().iter().rev().take(6).copied()))
}

fn time(unix_secs: i64) -> OffsetDateTime {
    OffsetDateTime::UNIX_EPOCH.saturating_add(time::Duration::seconds(unix_secs))
}
