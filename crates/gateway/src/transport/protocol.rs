//! Tells HTTP/2 from HTTP/1 by the first bytes of a connection.

use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Version of HTTP that a client speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Protocol {
    Http1,
    Http2,
}

/// Reads until the protocol is known. Returns it with everything that has been read. The caller sets the time limit.
pub(crate) async fn detect(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(Protocol, Vec<u8>)> {
    const PREFACE: &[u8] = http2::PREFACE;
    let mut received = Vec::with_capacity(PREFACE.len());
    loop {
        if stream.read_buf(&mut received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let len = received.len().min(PREFACE.len());
        if received[..len] != PREFACE[..len] {
            return Ok((Protocol::Http1, received));
        }
        if len == PREFACE.len() {
            return Ok((Protocol::Http2, received));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn the_protocol_is_detected_in_parts() {
        for (sent, protocol) in [
            (&b"GET / HTTP/1.1"[..], Protocol::Http1),
            (b"PRI * HTTP/1.1", Protocol::Http1),
            (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nmore", Protocol::Http2),
        ] {
            let (mut client, mut server) = tokio::io::duplex(5);
            let bytes = sent.to_vec();
            tokio::spawn(async move { client.write_all(&bytes).await });
            let (detected, mut all) = detect(&mut server).await.unwrap();
            assert_eq!(detected, protocol);
            server.read_to_end(&mut all).await.unwrap();
            assert_eq!(all, sent);
        }
        let (client, mut server) = tokio::io::duplex(5);
        drop(client);
        assert!(detect(&mut server).await.is_err());
    }
}
