//! Certificates (RFC 5280, section 4.1).

pub(crate) mod alternative_names;
pub(crate) mod extensions;
pub(crate) mod name;
pub(crate) mod name_constraints;
pub(crate) mod policies;
pub(crate) mod syntax;

use crate::der::{self, INTEGER, Reader, SEQUENCE, constructed, primitive};
use crate::keys::public_key::Public;
use crate::{Date, Error, PublicKey, Scheme};
use extensions::Extensions;
use name::Name;
use std::net::IpAddr;

/// A certificate that is well-formed. [`crate::TrustedRoots::verify`] decides whether it is trusted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The part that the signature covers.
    pub(crate) signed: Vec<u8>,
    /// An unusable algorithm is an error only if the signature is needed. That of a trusted CA is not.
    pub(crate) scheme: Result<Scheme, Error>,
    pub(crate) signature: Vec<u8>,
    pub(crate) is_version_3: bool,
    pub(crate) issuer: Name,
    pub(crate) subject: Name,
    pub(crate) extensions: Extensions,
    serial: Vec<u8>,
    validity: (Date, Date),
    public_key: PublicKey,
    /// The first reason for which Go cannot parse it.
    pub(crate) flaw: Option<Error>,
}

impl Certificate {
    /// Parses the content of a PEM block `CERTIFICATE`.
    pub fn from_der(der: &[u8]) -> Result<Certificate, Error> {
        let certificate = Certificate::from_der_tolerantly(der)?;
        certificate.flaw.clone().map_or(Ok(certificate), Err)
    }

    /// Like [`Certificate::from_der`], but accepts flaws in fields that restrict nothing, such as a negative serial number.
    pub fn from_der_tolerantly(der: &[u8]) -> Result<Certificate, Error> {
        let mut flaws = Vec::new();
        let mut input = Reader(der);
        let mut outer = part("certificate", input.enter(SEQUENCE))?;
        if !input.is_empty() {
            return Err(Error::new("trailing data"));
        }
        let signed = part("certificate", outer.whole(SEQUENCE))?;
        let algorithm = part("signature algorithm", outer.whole(SEQUENCE))?;
        let signature = part("signature", outer.aligned_bits())?;

        let mut fields = part("certificate", Reader(signed).enter(SEQUENCE))?;
        let version = part("version", version(&mut fields))?;
        match fields.clone().integer(INTEGER) {
            None => flaws.push(Error::malformed("serial number")),
            Some([0x80..=0xff, ..]) => flaws.push(Error::new("negative serial number")),
            Some(_) => {}
        }
        let serial = part("serial number", fields.take(INTEGER))?;
        if fields.whole(SEQUENCE) != Some(algorithm) {
            return Err(Error::new(
                "inner and outer signature algorithm identifiers don't match",
            ));
        }
        Ok(Certificate {
            signed: signed.to_vec(),
            scheme: Scheme::named(part("signature algorithm", Reader(algorithm).algorithm())?),
            signature,
            is_version_3: version == 3,
            serial: der::without_leading_zeros(serial).to_vec(),
            // The remaining fields are read in the order of the encoding.
            issuer: part("issuer", Name::read(&mut fields, &mut flaws))?,
            validity: part("validity", validity(&mut fields))?,
            subject: part("subject", Name::read(&mut fields, &mut flaws))?,
            public_key: public_key(part("public key", fields.whole(SEQUENCE))?, &mut flaws),
            extensions: extensions(fields, version, &mut flaws)?,
            flaw: flaws.into_iter().next(),
        })
    }

    /// Returns the serial number, big endian, without leading zeros.
    pub fn serial(&self) -> &[u8] {
        &self.serial
    }

    /// Returns the subject for display, such as `CN=node1,O=example`.
    pub fn subject(&self) -> String {
        self.subject.to_string()
    }

    /// Returns the encoded subject.
    pub fn subject_der(&self) -> &[u8] {
        &self.subject.der
    }

    /// Returns the common name of the subject. As in Go, the last one if there are several.
    pub fn common_name(&self) -> Option<&str> {
        self.subject.common_name()
    }

    /// Returns the first second of validity.
    pub fn not_before(&self) -> Date {
        self.validity.0
    }

    /// Returns the last second of validity.
    pub fn not_after(&self) -> Date {
        self.validity.1
    }

    /// Returns the key of the subject.
    pub fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    /// Returns the DNS names among the alternative names.
    pub fn dns_names(&self) -> &[String] {
        &self.extensions.names.dns
    }

    /// Returns the IP addresses among the alternative names.
    pub fn ip_addresses(&self) -> &[IpAddr] {
        &self.extensions.names.ips
    }

    /// Returns whether the alternative names cover a host name or an IP address. The common name does not count.
    pub fn is_valid_for(&self, host: &str) -> bool {
        self.extensions.names.cover(host)
    }
}

fn part<T>(name: &str, value: Option<T>) -> Result<T, Error> {
    value.ok_or_else(|| Error::malformed(name))
}

fn version(fields: &mut Reader<'_>) -> Option<i64> {
    let number = fields.optional(constructed(0), |fields, tag| {
        fields.enter(tag)?.small_integer(INTEGER)
    })?;
    let number = number.unwrap_or(0);
    (0..3).contains(&number).then(|| number + 1)
}

fn validity(fields: &mut Reader<'_>) -> Option<(Date, Date)> {
    let mut dates = fields.enter(SEQUENCE)?;
    Some((Date::read(&mut dates)?, Date::read(&mut dates)?))
}

/// A key that cannot be read verifies nothing, so its certificate can stay in a file with other CAs.
fn public_key(der: &[u8], flaws: &mut Vec<Error>) -> PublicKey {
    PublicKey::from_der(der).unwrap_or_else(|error| {
        let key = PublicKey(Public::Unsupported(format!("({error})")));
        flaws.push(error);
        key
    })
}

/// Reads the fields after the public key. Go ignores those that the version does not have.
fn extensions(mut fields: Reader<'_>, version: i64, flaws: &mut Vec<Error>) -> Result<Extensions, Error> {
    if version >= 2 {
        for tag in [primitive(1), primitive(2)] {
            part("unique identifier", fields.optional(tag, Reader::take))?;
        }
    }
    match version == 3 && fields.is_at(constructed(3)) {
        true => Extensions::parse(part("extensions", fields.enter(constructed(3)))?, flaws),
        false => Ok(Extensions::default()),
    }
}
