//! Ends open connections when a certificate that they presented is revoked.
//!
//! A thread looks at the revocation file once a second, and compares a changed one with all connections. A connection
//! only reads a flag, so its requests cost the same with any list. It ends below the protocols, which all handle a broken
//! connection already.

mod stream;

pub use stream::RevocableStream;

use crate::Error;
use crate::verify::crl::{Crl, Lists, serial};
use parking_lot::Mutex;
use rustls::CommonState;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Weak};
use std::time::Duration;
use stream::Signal;
use x509::Certificate;

const INTERVAL: Duration = Duration::from_secs(1);

/// The open connections of one server or client. The default is for those without a revocation list.
#[derive(Clone, Debug, Default)]
pub struct Revocations(Option<Arc<Registry>>);

#[derive(Debug)]
struct Registry {
    crl: Arc<Crl>,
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
    /// Starts the thread, which ends with the last clone and the last connection.
    pub(crate) fn watch(crl: Arc<Crl>) -> Result<Revocations, Error> {
        // The installer of `quorateutl setup` looks for this name, to find out whether a member needs a restart.
        let file = crl.path.file_name().unwrap_or_default().to_string_lossy();
        let name = format!("crl:{}", file.replace('\0', ""));
        let (alive, dropped) = mpsc::channel();
        let registry = Arc::new(Registry {
            crl,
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

    /// Wraps a stream whose handshake is complete, so that it fails once a certificate of the other side is revoked.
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
        let current = registry.crl.current();
        if was_readable && let Err(error) = &current {
            tracing::warn!(
                error = error.to_string(),
                "cannot read the certificate revocation list; keeping open connections, and rejecting new ones"
            );
        }
        was_readable = current.is_ok();
        // A handshake may have read a new list just before the file became unreadable.
        let lists = registry.crl.last();
        if !enforced.ptr_eq(&Arc::downgrade(&lists)) {
            let connections: Vec<_> = registry.connections.lock().values().cloned().collect();
            for connection in connections {
                registry.enforce(&lists, &connection);
            }
            enforced = Arc::downgrade(&lists);
        }
    }
}

impl Registry {
    fn register(self: &Arc<Self>, chain: &[CertificateDer<'_>], remote: Option<SocketAddr>) -> Registration {
        let lists = self.crl.last();
        let presented = |der: &CertificateDer<'_>| {
            let certificate = Certificate::from_der_tolerantly(der).ok()?;
            Some(Presented {
                der: der.clone().into_owned(),
                had_own_list: lists.has_issuer_of(&certificate),
            })
        };
        let connection = Arc::new(Connection {
            chain: chain.iter().filter_map(presented).collect(),
            remote,
            signal: Signal::default(),
        });
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.connections.lock().insert(id, Arc::clone(&connection));
        // The thread may have enforced a new list since the handshake checked the certificates.
        self.enforce(&self.crl.last(), &connection);
        Registration {
            registry: Arc::clone(self),
            id,
            connection,
        }
    }

    fn enforce(&self, lists: &Lists, connection: &Connection) {
        let revoked = connection.chain.iter().find_map(|presented| {
            let certificate = Certificate::from_der_tolerantly(&presented.der).ok()?;
            Some(certificate).filter(|certificate| lists.revokes(certificate, presented.had_own_list))
        });
        if let Some(certificate) = revoked
            && connection.signal.revoke()
        {
            let remote = connection
                .remote
                .map(|remote| SocketAddr::new(remote.ip().to_canonical(), remote.port()).to_string());
            tracing::warn!(
                "remote-addr" = remote.as_deref().unwrap_or("unix"),
                serial = serial(&certificate),
                "common-name" = certificate.common_name().unwrap_or_default(),
                path = %self.crl.path.display(),
                "closed connection because its certificate was revoked"
            );
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.connections.lock().remove(&self.id);
    }
}
