//! Ends open connections when a certificate that they presented is revoked, or its CA is removed.
//!
//! A thread looks at the revocation file and the CA file once a second, and compares a changed one with all connections.
//! A connection only reads a flag, so its requests cost the same with any list. It ends below the protocols, which all
//! handle a broken connection already.

mod stream;
mod trusted_cas;

pub use stream::RevocableStream;

use crate::tls::Error;
use crate::tls::verify::crl::{Crl, serial};
use parking_lot::Mutex;
use rustls::CommonState;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Weak};
use std::time::Duration;
use stream::Signal;
use trusted_cas::TrustedCas;
use x509::{Certificate, Date, Purpose};

const INTERVAL: Duration = Duration::from_secs(1);

/// The open connections of one server or client. The default is for those without a revocation list or a CA file.
#[derive(Clone, Debug, Default)]
pub struct Revocations(Option<Arc<Registry>>);

#[derive(Debug)]
struct Registry {
    crl: Option<Arc<Crl>>,
    cas: Option<TrustedCas>,
    connections: Mutex<BTreeMap<u64, Arc<Connection>>>,
    next_id: AtomicU64,
    /// Ends the thread when it is dropped.
    _alive: Sender<Infallible>,
}

#[derive(Debug)]
struct Connection {
    chain: Vec<Presented>,
    /// `None` for a Unix socket.
    remote: Option<SocketAddr>,
    handshake: Date,
    signal: Signal,
}

/// A certificate of the other side. It is parsed again for each new list, because that form is several times as large.
#[derive(Debug)]
struct Presented {
    der: CertificateDer<'static>,
    /// Whether its CA had a list at the handshake. A half-written file can lack that list and still be valid. The serial
    /// numbers of other CAs must not count then.
    had_own_list: bool,
}

/// Keeps a connection in the registry.
#[derive(Debug)]
struct Registration {
    registry: Arc<Registry>,
    id: u64,
    connection: Arc<Connection>,
}

impl Revocations {
    /// Starts the thread, which ends with the last clone and the last connection. `purpose` is the role of the other side.
    pub(crate) fn watch(
        crl: Option<Arc<Crl>>,
        ca_file: Option<&Path>,
        purpose: Purpose,
    ) -> Result<Revocations, Error> {
        let name = match (&crl, ca_file) {
            // The installer of `quorateutl setup` looks for this name, to find out whether a member needs a restart.
            (Some(crl), _) => {
                let file = crl.path.file_name().unwrap_or_default().to_string_lossy();
                format!("crl:{}", file.replace('\0', ""))
            }
            (None, Some(_)) => "trusted-cas".to_owned(),
            (None, None) => return Ok(Revocations(None)),
        };
        let (alive, dropped) = mpsc::channel();
        let registry = Arc::new(Registry {
            crl,
            cas: ca_file.map(|path| TrustedCas::open(path, purpose)).transpose()?,
            connections: Mutex::default(),
            next_id: AtomicU64::new(0),
            _alive: alive,
        });
        let watched = Arc::downgrade(&registry);
        std::thread::Builder::new()
            .name(name)
            .spawn(move || follow_file(&watched, &dropped))
            .map_err(|error| Error::Setup(format!("cannot start a thread: {error}")))?;
        Ok(Revocations(Some(registry)))
    }

    /// Wraps a stream whose handshake is complete, so that it fails once a certificate of the other side is revoked, or
    /// no longer has a trusted CA.
    pub fn guard<S>(
        &self,
        stream: S,
        state: impl FnOnce(&S) -> &CommonState,
        remote: Option<SocketAddr>,
    ) -> RevocableStream<S> {
        let registered = self.0.as_ref().zip(state(&stream).peer_certificates());
        let registration = registered.map(|(registry, chain)| registry.register(chain, remote));
        RevocableStream::new(stream, registration)
    }
}

fn follow_file(registry: &Weak<Registry>, dropped: &Receiver<Infallible>) {
    let mut enforced = Weak::new();
    let mut was_readable = true;
    while dropped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
        && let Some(registry) = registry.upgrade()
    {
        let mut has_changed = registry.cas.as_ref().is_some_and(TrustedCas::update);
        if let Some(crl) = &registry.crl {
            let current = crl.current();
            if was_readable && let Err(error) = &current {
                tracing::warn!(
                    error = error.to_string(),
                    "cannot read the certificate revocation list; keeping open connections, and rejecting new ones"
                );
            }
            was_readable = current.is_ok();
            // A handshake may have read a new list just before the file became unreadable.
            let lists = Arc::downgrade(&crl.last());
            has_changed |= !enforced.ptr_eq(&lists);
            enforced = lists;
        }
        if has_changed {
            let connections: Vec<_> = registry.connections.lock().values().cloned().collect();
            for connection in connections {
                registry.enforce(&connection);
            }
        }
    }
}

impl Registry {
    fn register(self: &Arc<Self>, chain: &[CertificateDer<'_>], remote: Option<SocketAddr>) -> Registration {
        let lists = self.crl.as_ref().map(|crl| crl.last());
        let presented = |der: &CertificateDer<'_>| {
            let certificate = Certificate::from_der_tolerantly(der).ok()?;
            Some(Presented {
                der: der.clone().into_owned(),
                had_own_list: lists
                    .as_ref()
                    .is_some_and(|lists| lists.has_issuer_of(&certificate)),
            })
        };
        let connection = Arc::new(Connection {
            chain: chain.iter().filter_map(presented).collect(),
            remote,
            handshake: trusted_cas::now(),
            signal: Signal::default(),
        });
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.connections.lock().insert(id, Arc::clone(&connection));
        // The thread may have enforced a new file since the handshake checked the certificates.
        self.enforce(&connection);
        Registration {
            registry: Arc::clone(self),
            id,
            connection,
        }
    }

    fn enforce(&self, connection: &Connection) {
        let parse = |presented: &Presented| Certificate::from_der_tolerantly(&presented.der).ok();
        if let Some(crl) = &self.crl {
            let lists = crl.last();
            let revoked = connection.chain.iter().find_map(|presented| {
                parse(presented).filter(|certificate| lists.revokes(certificate, presented.had_own_list))
            });
            if let Some(certificate) = revoked {
                return connection.close(
                    &certificate,
                    &crl.path,
                    "closed connection because its certificate was revoked",
                );
            }
        }
        if let Some(cas) = &self.cas
            && cas.distrusts(
                || connection.chain.iter().filter_map(parse).collect(),
                connection.handshake,
            )
            && let Some(leaf) = connection.chain.first().and_then(parse)
        {
            connection.close(&leaf, &cas.path, "closed connection because its CA was removed");
        }
    }
}

impl Connection {
    /// Logs `message` unless the connection is closed already. `path` is the file that rejects the certificate.
    fn close(&self, certificate: &Certificate, path: &Path, message: &str) {
        if !self.signal.revoke() {
            return;
        }
        let remote = self
            .remote
            .map(|remote| SocketAddr::new(remote.ip().to_canonical(), remote.port()).to_string());
        tracing::warn!(
            "remote-addr" = remote.as_deref().unwrap_or("unix"),
            serial = serial(certificate),
            "common-name" = certificate.common_name().unwrap_or_default(),
            path = %path.display(),
            "{message}"
        );
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.connections.lock().remove(&self.id);
    }
}
