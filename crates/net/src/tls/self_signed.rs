//! Self-signed certificates for `--auto-tls`, which provide encryption without authentication.

use crate::tls::{Certificate, Error, KeyPairPaths, Options};
use std::fs::{DirBuilder, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
/// Certificates become valid this long before their creation, because clocks differ.
const LEEWAY: Duration = Duration::from_secs(3600);

/// Returns options with the certificate in `dir`. Generates one for these hosts if there is none or if it has expired.
/// The file names are etcd's: `cert.pem` and `key.pem`. `years` must be at least 1.
///
/// Unlike etcd's, the key uses P-256: P-521 is slow, few libraries can verify it, and only the cluster itself uses the
/// certificate.
pub fn self_signed(dir: &Path, hosts: &[String], years: u32, now: SystemTime) -> Result<Options, Error> {
    let pair = KeyPairPaths {
        certificate: dir.join("cert.pem"),
        key: dir.join("key.pem"),
    };
    let complete = pair.certificate.exists() && pair.key.exists();
    if !complete || is_expired(&pair.certificate, now)? {
        generate(dir, &pair, hosts, years.max(1), now)?;
    }
    Ok(Options {
        certificate: Some(pair),
        insecure_skip_verify: true,
        ..Options::default()
    })
}

fn is_expired(path: &Path, now: SystemTime) -> Result<bool, Error> {
    let until = Certificate::load(path)?.not_after;
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    Ok(until < i64::try_from(seconds).unwrap_or(i64::MAX))
}

fn generate(
    dir: &Path,
    pair: &KeyPairPaths,
    hosts: &[String],
    years: u32,
    now: SystemTime,
) -> Result<(), Error> {
    let until = now + YEAR * years;
    tracing::warn!(
        days = u64::from(years) * 365,
        hosts = hosts.join(","),
        "automatically generate certificates"
    );
    let (certificate, key) =
        sign(hosts, now - LEEWAY, until).map_err(|error| Error::Setup(error.to_string()))?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(|source| Error::Write {
            path: dir.to_owned(),
            source,
        })?;
    // Write the key first. A certificate without a key is replaced at the next start, one with another key is not.
    write(&pair.key, &key, 0o600)?;
    tracing::info!(path = %pair.key.display(), "created key file");
    write(&pair.certificate, &certificate, 0o644)?;
    tracing::info!(path = %pair.certificate.display(), "created cert file");
    Ok(())
}

#[cfg(not(feature = "self-signed"))]
fn sign(_: &[String], _: SystemTime, _: SystemTime) -> Result<(String, String), &'static str> {
    Err("generating a certificate needs the Cargo feature self-signed")
}

#[cfg(feature = "self-signed")]
fn sign(hosts: &[String], from: SystemTime, until: SystemTime) -> Result<(String, String), rcgen::Error> {
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
        SanType,
    };
    use std::net::IpAddr;
    use time::OffsetDateTime;

    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "quorate");
    for host in hosts.iter().filter(|host| !host.is_empty()) {
        params.subject_alt_names.push(match host.parse::<IpAddr>() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) => SanType::DnsName(host.as_str().try_into()?),
        });
    }
    params.not_before = OffsetDateTime::from(from);
    params.not_after = OffsetDateTime::from(until);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyCertSign,
        KeyUsagePurpose::CrlSign,
    ];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    let key = KeyPair::generate()?;
    let certificate = params.self_signed(&key)?;
    Ok((certificate.pem(), key.serialize_pem()))
}

/// Writes to a temporary file first, so that a crash cannot leave a partial file.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), Error> {
    let fault = |source| Error::Write {
        path: path.to_owned(),
        source,
    };
    let temporary = path.with_extension("tmp");
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(mode);
    let mut file = options.open(&temporary).map_err(fault)?;
    file.set_permissions(Permissions::from_mode(mode))
        .map_err(fault)?;
    file.write_all(text.as_bytes()).map_err(fault)?;
    file.sync_all().map_err(fault)?;
    std::fs::rename(&temporary, path).map_err(fault)
}
