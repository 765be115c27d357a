//! Parsed X.509 certificates.

use crate::tls::{Error, files};
use rustls::pki_types::CertificateDer;
use std::io;
use std::net::IpAddr;
use std::path::Path;

/// The relevant fields of a certificate. Parsing does not verify it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The subject's common name. As in Go, the last one if there are several.
    pub common_name: Option<String>,
    /// Host names for which it is valid; may begin with the wildcard `*.`.
    pub dns_names: Vec<String>,
    /// IP addresses for which it is valid.
    pub ip_addresses: Vec<IpAddr>,
    /// First second of validity, since 1970.
    pub not_before: i64,
    /// Last second of validity, since 1970.
    pub not_after: i64,
}

/// DNS lookups, for peers whose certificates contain only host names. May block.
pub trait Resolver {
    /// Returns the names of an address, without a trailing dot.
    fn names(&self, address: IpAddr) -> io::Result<Vec<String>>;
    /// Returns the addresses of a name.
    fn addresses(&self, name: &str) -> io::Result<Vec<IpAddr>>;
}

impl Certificate {
    /// Parses a certificate. Returns `None` if it is invalid.
    pub fn parse(der: &CertificateDer<'_>) -> Option<Certificate> {
        x509::Certificate::from_der_tolerantly(der)
            .ok()
            .as_ref()
            .map(Certificate::new)
    }

    /// Loads the first certificate of a PEM file.
    pub fn load(path: &Path) -> Result<Certificate, Error> {
        Ok(Certificate::new(&files::chain(path)?.leaf))
    }

    pub(crate) fn new(parsed: &x509::Certificate) -> Certificate {
        Certificate {
            common_name: parsed.common_name().map(str::to_owned),
            dns_names: parsed.dns_names().to_vec(),
            ip_addresses: parsed.ip_addresses().to_vec(),
            not_before: parsed.not_before().0,
            not_after: parsed.not_after().0,
        }
    }

    /// Checks that the certificate is valid for the address of a connection: for the IP address itself, or for a name
    /// of it. A certificate without names and addresses is valid everywhere. etcd checks this for peers; the errors are
    /// etcd's.
    pub fn check_origin(&self, origin: IpAddr, resolver: &dyn Resolver) -> Result<(), String> {
        let origin = origin.to_canonical();
        if self.names_address(origin) || (self.dns_names.is_empty() && self.ip_addresses.is_empty()) {
            return Ok(());
        }
        if self.dns_names.is_empty() {
            let valid_for = self.valid_for();
            return Err(format!(
                "x509: certificate is valid for {valid_for}, not {origin}"
            ));
        }
        let names = resolver.names(origin);
        for name in names.iter().flatten() {
            let matches = |own: &String| match own.strip_prefix('*') {
                Some(domain) if domain.starts_with('.') => name.ends_with(domain),
                _ => own == name,
            };
            if self.dns_names.iter().any(matches) {
                return Ok(());
            }
        }
        let mut fault = names.err();
        for name in self.dns_names.iter().filter(|name| !name.starts_with("*.")) {
            match resolver.addresses(name) {
                Ok(addresses) if addresses.contains(&origin) => return Ok(()),
                Ok(_) => {}
                Err(error) => fault = Some(error),
            }
        }
        let names: Vec<_> = self.dns_names.iter().map(|name| format!("{name:?}")).collect();
        let fault = fault.map(|error| format!(" ({error})")).unwrap_or_default();
        Err(format!(
            "tls: \"{origin}\" does not match any of DNSNames [{}]{fault}",
            names.join(" ")
        ))
    }

    /// Returns whether [`Certificate::check_origin`] needs DNS lookups.
    pub fn needs_resolver(&self, origin: IpAddr) -> bool {
        !self.dns_names.is_empty() && !self.names_address(origin.to_canonical())
    }

    /// Returns all names and addresses for error messages.
    pub(crate) fn valid_for(&self) -> String {
        let addresses = self.ip_addresses.iter().map(IpAddr::to_string);
        let all: Vec<String> = self.dns_names.iter().cloned().chain(addresses).collect();
        all.join(", ")
    }

    fn names_address(&self, address: IpAddr) -> bool {
        self.ip_addresses.iter().any(|own| own.to_canonical() == address)
    }
}
