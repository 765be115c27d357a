//! Finds out whether a port that was given without TLS requires it.
//!
//! The error of a request does not tell: etcd closes the connection without a word, and a reset can overtake an alert.

use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const TIMEOUT: Duration = Duration::from_millis(500);
const PLAIN_REQUEST: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// A record with an empty ClientHello.
const TLS_REQUEST: &[u8] = b"\x16\x03\x01\0\x04\x01\0\0\0";
const TLS_ALERT: u8 = 0x15;

/// Asks in both ways, because a port can serve both.
pub(crate) async fn requires_tls(address: &str) -> bool {
    let probe = async {
        matches!(first_byte(address, PLAIN_REQUEST).await, None | Some(TLS_ALERT))
            && first_byte(address, TLS_REQUEST).await == Some(TLS_ALERT)
    };
    tokio::time::timeout(TIMEOUT, probe).await.unwrap_or(false)
}

async fn first_byte(address: &str, request: &[u8]) -> Option<u8> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    stream.write_all(request).await.ok()?;
    stream.read_u8().await.ok()
}
