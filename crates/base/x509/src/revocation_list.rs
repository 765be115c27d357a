//! Certificate revocation lists (RFC 5280, section 5.1).

use crate::der::{self, INTEGER, Reader, SEQUENCE};
use crate::{Date, Error};

/// Returns the serial numbers in one or more joined lists, like [`crate::Certificate::serial`]. Does not check signature,
/// issuer or dates.
pub fn revoked_serials(der: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    let (mut input, mut serials) = (Reader(der), Vec::new());
    loop {
        serials.extend(read(&mut input).ok_or_else(|| Error::malformed("revocation list"))?);
        // Tools append line breaks or padding. Anything else may be the rest of a damaged list.
        let is_padding = |byte: &&u8| byte.is_ascii_whitespace() || **byte == 0;
        input.0 = &input.0[input.0.iter().take_while(is_padding).count()..];
        if input.is_empty() {
            return Ok(serials);
        }
    }
}

fn read(input: &mut Reader<'_>) -> Option<Vec<Vec<u8>>> {
    let mut outer = input.enter(SEQUENCE)?;
    let mut fields = outer.enter(SEQUENCE)?;
    outer.algorithm()?;
    outer.bits()?;
    let _version = fields.optional(INTEGER, Reader::take)?;
    fields.algorithm()?;
    let _issuer = fields.take(SEQUENCE)?;
    let _this_update = Date::read(&mut fields)?;
    if Date::is_next(&fields) {
        let _next_update = Date::read(&mut fields)?;
    }
    let entries = fields.optional(SEQUENCE, Reader::take)?;
    // Entries with a damaged tag must not count as an empty list.
    fields.optional(der::constructed(0), Reader::take)?;
    fields.is_empty().then_some(())?;
    Reader(entries.unwrap_or_default()).all(|entries| {
        let serial = entries.enter(SEQUENCE)?.take(INTEGER)?;
        Some(der::without_leading_zeros(serial).to_vec())
    })
}
