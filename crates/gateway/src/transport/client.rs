//! State of the transport, and of each of its connections.

use super::departures::Departures;
use super::slots::Slot;
use crate::backpressure::Backpressure;
use crate::options::Options;
use crate::socket::{AllowedProtocols, ClientCertificate};
use admission::client_identity::{CertificateName, ClientIdentity};
use admission::memory::{Charge, ConnectionMemory, MemoryAccount};
use monitor::{CertificateUse, ClientCertificates};
use parking_lot::Mutex;
use std::ops::RangeInclusive;
use std::sync::Arc;
use telemetry::rejections::Rejections;
use tokio::sync::watch;

/// Phase of the shutdown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Phase {
    /// Shutdown has not begun.
    Serving,
    /// No connections are accepted, long-lived streams are terminated, other calls can finish.
    Draining,
    /// All remaining connections are closed.
    Closed,
}

/// State shared by all connections.
pub(crate) struct Transport {
    pub(crate) options: Options,
    pub(crate) phase: watch::Sender<Phase>,
    /// Memory that clients make this server hold.
    pub(crate) memory: Arc<MemoryAccount>,
    pub(crate) rejections: Arc<Rejections>,
    pub(crate) certificates: Arc<ClientCertificates>,
    /// Number of listeners that accept no connections, because the limit is reached.
    pub(super) full_listeners: watch::Sender<usize>,
    pub(super) departures: Mutex<Departures>,
}

impl Transport {
    pub(crate) fn new(options: Options, rejections: Arc<Rejections>) -> Arc<Transport> {
        Arc::new(Transport {
            memory: MemoryAccount::new(options.client_memory_max),
            options,
            rejections,
            certificates: Arc::default(),
            phase: watch::Sender::new(Phase::Serving),
            full_listeners: watch::Sender::new(0),
            departures: Mutex::default(),
        })
    }
}

/// The client of one connection.
pub(crate) struct Client {
    pub(crate) transport: Arc<Transport>,
    pub(crate) protocols: AllowedProtocols,
    /// Result of the TLS handshake; `None` for plain text.
    pub(crate) certificate: Option<ClientCertificate>,
    pub(crate) identity: Arc<ClientIdentity>,
    /// Memory that the client makes this server hold.
    pub(crate) memory: Arc<ConnectionMemory>,
    /// Delays calls while the client does not read from its socket.
    pub(super) backpressure: Backpressure,
    pub(crate) slot: Arc<Slot>,
    /// For a long chain of certificates.
    pub(super) _handshake: Option<Charge>,
    pub(super) _certificate_use: Option<CertificateUse>,
    /// Counts the connection as open.
    pub(super) _guard: ConnectionGuard,
}

impl Client {
    /// Returns whether the connection's listener accepts gRPC calls.
    pub(crate) fn accepts_grpc(&self) -> bool {
        matches!(self.protocols, AllowedProtocols::All | AllowedProtocols::Grpc)
    }

    /// Returns the validity of the client's verified certificate, in seconds since 1970.
    pub(crate) fn certificate_validity(&self) -> Option<&RangeInclusive<i64>> {
        self.certificate.as_ref()?.validity.as_ref()
    }

    /// Returns the user that the client's certificate names, if certificates identify users.
    pub(crate) fn certificate_user(&self) -> Option<&CertificateName> {
        let names_users = self.transport.options.certificate_users;
        let certificate = self.certificate.as_ref().filter(|_| names_users);
        certificate.and_then(|certificate| certificate.name.as_ref())
    }
}

/// Counts one open connection of a thread until dropped.
pub(super) struct ConnectionGuard(Arc<watch::Sender<usize>>);

impl ConnectionGuard {
    pub(crate) fn new(connections: &Arc<watch::Sender<usize>>) -> ConnectionGuard {
        connections.send_modify(|count| *count += 1);
        ConnectionGuard(Arc::clone(connections))
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}
