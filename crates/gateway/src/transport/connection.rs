//! The way of a connection from its socket to its protocol.

use super::application::{Application, Handler};
use super::charged_socket::ChargedSocket;
use super::client::{Client, ConnectionGuard, Phase, Transport};
use super::protocol::{self, Protocol};
use super::slots::Slot;
use super::{http1, http2, refusal};
use crate::backpressure::Backpressure;
use crate::socket::handshake_memory::HandshakeMemory;
use crate::socket::{Accepted, AllowedProtocols, ClientCertificate, Handshake, Socket};
use admission::client_identity::ClientIdentity;
use admission::memory::{Charge, ConnectionMemory};
use net::SendQueue;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use telemetry::rejections::Port;

/// Time limit for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the first bytes of a connection, which identify its protocol.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(60);

/// An accepted connection on its way to an RPC thread.
pub(super) struct AcceptedConnection {
    pub(crate) socket: Accepted,
    pub(crate) protocols: AllowedProtocols,
    pub(crate) handshake: Handshake,
    pub(crate) guard: ConnectionGuard,
    pub(crate) slot: Arc<Slot>,
}

/// Serves one connection until it closes. The steps that a gRPC connection does not stay in are boxed, to keep it small.
pub(super) async fn connection<A: Application>(
    transport: Arc<Transport>,
    application: Arc<A>,
    accepted: AcceptedConnection,
) {
    let from = accepted.socket.from();
    let ip = accepted.socket.client();
    let memory = transport.memory.connect(ip);
    let secured = Box::pin(secure(accepted.socket, accepted.handshake, &memory)).await;
    let (socket, queue, certificate, handshake) = match secured {
        Ok(secured) => secured,
        Err(error) => return transport.rejections.record_handshake(Port::Client, &from, &error),
    };
    let mut phase = transport.phase.subscribe();
    let name = certificate
        .as_ref()
        .and_then(|certificate| certificate.name.as_ref());
    let identity = ClientIdentity::new(from, ip, name.map(|name| Arc::clone(&name.0)));
    let validity = certificate
        .as_ref()
        .and_then(|certificate| certificate.validity.as_ref());
    let certificate_use = validity.map(|validity| {
        transport
            .certificates
            .connect(identity.certificate.as_deref(), ip, validity)
    });
    let client = Arc::new(Client {
        transport,
        protocols: accepted.protocols,
        certificate,
        identity: Arc::new(identity),
        memory,
        backpressure: Backpressure::default(),
        slot: accepted.slot,
        _handshake: handshake,
        _certificate_use: certificate_use,
        _guard: accepted.guard,
    });
    let handler = Arc::new(application.connect(Arc::clone(&client)));
    let mut socket = ChargedSocket::new(socket, queue, Arc::clone(&client.memory));
    let detected = tokio::select! {
        detected = tokio::time::timeout(PREFACE_TIMEOUT, protocol::detect(&mut socket)) => detected,
        _ = phase.wait_for(|phase| *phase != Phase::Serving) => return,
    };
    match detected {
        Ok(Ok((Protocol::Http2, mut received))) => {
            let is_rejected = handler.is_refusing()
                && refusal::rejects_connection(&client, &mut socket, &mut received).await;
            let is_starting = || handler.is_starting() && *phase.borrow() == Phase::Serving;
            let is_served = match is_starting()
                && (is_rejected || refusal::is_grpc_core(&mut socket, &mut received).await)
            {
                true => refusal::hold(is_starting, &mut socket, &mut received).await,
                false => !is_rejected,
            };
            if is_served {
                http2::serve::serve(client, handler, socket, received).await;
            }
        }
        Ok(Ok((Protocol::Http1, received))) => {
            Box::pin(http1::serve(&client, handler, socket, received)).await
        }
        // Idle connections, and those that the client has closed.
        Ok(Err(_)) | Err(_) => {}
    }
}

async fn secure(
    socket: Accepted,
    handshake: Handshake,
    memory: &Arc<ConnectionMemory>,
) -> io::Result<(
    Socket,
    Option<SendQueue>,
    Option<ClientCertificate>,
    Option<Charge>,
)> {
    let socket = socket.into_socket()?;
    let queue = match &socket {
        Socket::Tcp(stream) => Some(SendQueue::of(stream)),
        Socket::Unix(_) | Socket::Secured(_) | Socket::Metered(_) => None,
    };
    queue.iter().for_each(SendQueue::limit_unsent);
    let received = HandshakeMemory::new(memory);
    let (socket, certificate) = tokio::select! {
        secured = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake.perform(socket, &received)) => secured??,
        () = memory.evicted() => return Err(io::Error::other("other clients need the memory of this handshake")),
    };
    Ok((socket, queue, certificate, received.finish()))
}
