//! Names the certificate for which a handshake has failed. The errors of rustls have no room for that.

use super::crl::serial;
use crate::to_go_error;
use quoting::Name;
use std::cell::Cell;
use std::io;
use x509::Certificate;

tokio::task_local! {
    static REJECTED: Cell<Option<String>>;
}

pub(super) fn note(certificate: &Certificate) {
    let name = Name::new(certificate.common_name().unwrap_or_default());
    let text = format!("common name {name}, serial number {}", serial(certificate));
    let _ = REJECTED.try_with(|rejected| rejected.set(Some(text)));
}

/// Runs the handshake of a server. Its error has Go's message, followed by the client's certificate if that was rejected.
pub async fn explain_handshake<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let explained = async {
        let error = match handshake.await {
            Ok(stream) => return Ok(stream),
            Err(error) => to_go_error(error),
        };
        Err(match REJECTED.with(Cell::take) {
            Some(certificate) => io::Error::new(error.kind(), format!("{error} ({certificate})")),
            None => error,
        })
    };
    REJECTED.scope(Cell::new(None), explained).await
}
