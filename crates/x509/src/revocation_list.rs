//! Certificate revocation lists (RFC 5280, section 5.1).

use crate::certificate::name::Name;
use crate::der::{self, INTEGER, Reader, SEQUENCE};
use crate::{Certificate, Date, Error};
use std::collections::HashSet;

/// The serial numbers that one CA has revoked. Neither the signature nor the dates are checked.
#[derive(Debug)]
pub struct RevocationList {
    issuer: Option<Name>,
    serials: HashSet<Vec<u8>>,
}

impl RevocationList {
    /// Reads one or more joined lists.
    pub fn parse_all(der: &[u8]) -> Result<Vec<RevocationList>, Error> {
        let index = |list: Fields| RevocationList {
            issuer: list.issuer,
            serials: list.serials.into_iter().collect(),
        };
        Ok(read_all(der)?.into_iter().map(index).collect())
    }

    /// Returns whether the list names the CA of a certificate. Tools encode the same name with different string types.
    pub fn has_issuer_of(&self, certificate: &Certificate) -> bool {
        let wanted = certificate.issuer.to_string();
        self.issuer
            .as_ref()
            .is_some_and(|issuer| issuer.to_string().eq_ignore_ascii_case(&wanted))
    }

    /// Returns whether the list has the serial number of a certificate.
    pub fn has_serial_of(&self, certificate: &Certificate) -> bool {
        self.serials.contains(certificate.serial())
    }
}

struct Fields {
    issuer: Option<Name>,
    serials: Vec<Vec<u8>>,
}

/// Returns the serial numbers in one or more joined lists, like [`crate::Certificate::serial`]. Does not check signature,
/// issuer or dates.
pub fn revoked_serials(der: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    Ok(read_all(der)?.into_iter().flat_map(|list| list.serials).collect())
}

fn read_all(der: &[u8]) -> Result<Vec<Fields>, Error> {
    let (mut input, mut lists) = (Reader(der), Vec::new());
    loop {
        lists.push(read(&mut input).ok_or_else(|| Error::malformed("revocation list"))?);
        // Tools append line breaks or padding. Anything else may be the rest of a damaged list.
        let is_padding = |byte: &&u8| byte.is_ascii_whitespace() || **byte == 0;
        input.0 = &input.0[input.0.iter().take_while(is_padding).count()..];
        if input.is_empty() {
            return Ok(lists);
        }
    }
}

fn read(input: &mut Reader<'_>) -> Option<Fields> {
    let mut outer = input.enter(SEQUENCE)?;
    let mut fields = outer.enter(SEQUENCE)?;
    outer.algorithm()?;
    outer.bits()?;
    let _version = fields.optional(INTEGER, Reader::take)?;
    fields.algorithm()?;
    let issuer = Name::read(&mut Reader(fields.whole(SEQUENCE)?), &mut Vec::new());
    let _this_update = Date::read(&mut fields)?;
    if Date::is_next(&fields) {
        let _next_update = Date::read(&mut fields)?;
    }
    let entries = fields.optional(SEQUENCE, Reader::take)?;
    // Entries with a damaged tag must not count as an empty list.
    fields.optional(der::constructed(0), Reader::take)?;
    fields.is_empty().then_some(())?;
    let serials = Reader(entries.unwrap_or_default()).all(|entries| {
        let serial = entries.enter(SEQUENCE)?.take(INTEGER)?;
        Some(der::without_leading_zeros(serial).to_vec())
    })?;
    Some(Fields { issuer, serials })
}
