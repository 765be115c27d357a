//! Names the certificate for which a handshake has failed. The errors of rustls have no room for that.

use std::cell::Cell;
use support::quoting::Name;
use x509::Certificate;

tokio::task_local! {
    static REJECTED: Cell<Option<String>>;
}

pub(super) fn note(certificate: &Certificate, serial: &str) {
    let name = Name::new(certificate.common_name().unwrap_or_default());
    let text = format!("common name {name}, serial number {serial}");
    let _ = REJECTED.try_with(|rejected| rejected.set(Some(text)));
}

/// Runs a handshake, and also returns a description of the certificate that it has rejected.
pub(crate) async fn collect<T>(handshake: impl Future<Output = T>) -> (T, Option<String>) {
    let described = async { (handshake.await, REJECTED.with(Cell::take)) };
    REJECTED.scope(Cell::new(None), described).await
}
