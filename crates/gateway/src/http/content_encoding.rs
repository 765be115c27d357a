//! Compresses pages of metrics for HTTP clients that accept it.

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING};
use http::{HeaderMap, HeaderValue};
use std::io::Write;

/// Returns the body for `text`, and the headers to add to its response. Uses gzip if the request's headers accept it.
pub fn encode_page(request: &HeaderMap, text: String) -> (Bytes, HeaderMap) {
    match accepts_gzip(request).then(|| gzip(&text)) {
        Some(Ok(bytes)) => {
            let encoding = (CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            (bytes.into(), HeaderMap::from_iter([encoding]))
        }
        _ => (text.into(), HeaderMap::new()),
    }
}

fn gzip(text: &str) -> std::io::Result<Vec<u8>> {
    // The fastest level, because this thread serves other clients too.
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes())?;
    encoder.finish()
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let is_refusal = |parameter: &str| {
        let weight = parameter
            .strip_prefix(['q', 'Q'])
            .and_then(|rest| rest.strip_prefix('='));
        weight.is_some_and(|weight| weight.parse() == Ok(0.0_f32))
    };
    let lists = request
        .get_all(ACCEPT_ENCODING)
        .iter()
        .filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip")) && !parts.any(is_refusal)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::GzDecoder;

    #[test]
    fn a_page_is_compressed_only_if_gzip_is_accepted() {
        let encode = |accepted| {
            let request = HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(accepted))]);
            encode_page(&request, "up 1\n".to_owned())
        };
        for accepted in ["gzip", "deflate, GZIP", "br;q=0,gzip ; q=0.5"] {
            let (body, headers) = encode(accepted);
            assert_eq!(headers[CONTENT_ENCODING], "gzip", "{accepted}");
            assert_eq!(
                std::io::read_to_string(GzDecoder::new(&body[..])).unwrap(),
                "up 1\n"
            );
        }
        for accepted in ["", "identity", "br", "*", "gzip;q=0", "br, gzip; Q=0.000"] {
            assert_eq!(
                encode(accepted),
                ("up 1\n".into(), HeaderMap::new()),
                "{accepted}"
            );
        }
    }
}
