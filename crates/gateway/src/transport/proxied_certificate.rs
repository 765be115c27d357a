//! Tells a member when the certificate of a proxy's client expires. The member sees only the proxy's own certificate, which
//! can be newer.
//!
//! The proxy adds a header to keep-alive streams, whose clients lose the most if they cannot reconnect. The header only adds
//! a warning, and counts only from a connection that has a verified certificate itself.

use super::client::Client;
use http::{HeaderMap, HeaderValue};
use monitor::CertificateUse;
use std::ops::RangeInclusive;

/// Two times in seconds since 1970, separated by a space.
const HEADER: &str = "quorate-client-certificate-validity";

/// Sets the header in a call that a proxy has received. What the client claims itself is never passed on.
pub(crate) fn report(client: &Client, headers: &mut HeaderMap) {
    write(client.certificate_validity(), headers);
}

/// Counts the certificate in the header of a call for as long as the result lives.
pub(crate) fn note(client: &Client, headers: &HeaderMap) -> Option<CertificateUse> {
    let validity = client.certificate_validity().and_then(|_| read(headers))?;
    let (name, address) = (client.identity.certificate.as_deref(), client.identity.ip);
    Some(client.transport.certificates.connect(name, address, &validity))
}

fn write(validity: Option<&RangeInclusive<i64>>, headers: &mut HeaderMap) {
    let text = validity.map(|validity| format!("{} {}", validity.start(), validity.end()));
    match text.and_then(|text| HeaderValue::try_from(text).ok()) {
        Some(value) => headers.insert(HEADER, value),
        None => headers.remove(HEADER),
    };
}

fn read(headers: &HeaderMap) -> Option<RangeInclusive<i64>> {
    /// The end of the year 9999, the last of X.509. Later times would overflow in milliseconds.
    const TIME_MAX: i64 = 253_402_300_799;
    let (start, end) = headers.get(HEADER)?.to_str().ok()?.split_once(' ')?;
    let time = |text: &str| text.parse().ok().filter(|time| (0..=TIME_MAX).contains(time));
    Some(time(start)?..=time(end)?)
}

/// Fault: a client without a certificate raises the alert through a proxy, or a wrong time overflows.
#[cfg(test)]
#[test]
fn only_a_verified_and_possible_validity_arrives() {
    let mut headers = HeaderMap::new();
    for (sent, arrives) in [(Some(5..=9), true), (None, false), (Some(i64::MIN..=9), false)] {
        write(sent.as_ref(), &mut headers);
        assert_eq!(read(&headers), sent.filter(|_| arrives));
    }
}
