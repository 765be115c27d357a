//! A connection to one of the servers.

use super::Servers;
use crate::start_diff::probe::default_provider;
use crate::start_diff::probe::{AcceptAll, with_timeout};
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

/// The server, and whether its port has TLS.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Route {
    Member,
    MemberTls,
    Proxy,
    ProxyTls,
}

pub(super) const ALL_ROUTES: &[Route] = &[Route::Member, Route::MemberTls, Route::Proxy, Route::ProxyTls];

trait Stream: Read + Write {}

impl<S: Read + Write> Stream for S {}

pub(super) struct Link {
    pub route: Route,
    socket: TcpStream,
    tls: Option<Box<dyn Stream>>,
    piece: usize,
}

impl Link {
    /// Connects without a handshake. Writes will have at most `piece` bytes.
    pub(super) fn open(servers: &Servers, route: Route, piece: usize) -> Link {
        let socket = with_timeout(TcpStream::connect(servers.address(route)).expect("the server listens"));
        socket.set_nodelay(true).expect("an option");
        Link {
            route,
            socket,
            tls: None,
            piece,
        }
    }

    pub(super) fn is_proxy(&self) -> bool {
        matches!(self.route, Route::Proxy | Route::ProxyTls)
    }

    /// Begins TLS with an application protocol, if the route needs it and it has not begun.
    pub(super) fn secure(&mut self, protocol: &str) {
        if self.tls.is_some() || matches!(self.route, Route::Member | Route::Proxy) {
            return;
        }
        let mut config = ClientConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .expect("supported versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AcceptAll))
            .with_no_client_auth();
        config.alpn_protocols = vec![protocol.into()];
        let name = self.socket.peer_addr().expect("it is connected").ip().into();
        let connection = ClientConnection::new(config.into(), name).expect("a connection");
        let socket = self.socket.try_clone().expect("a descriptor");
        self.tls = Some(Box::new(StreamOwned::new(connection, socket)));
    }

    fn stream(&mut self) -> &mut dyn Stream {
        self.tls.as_deref_mut().unwrap_or(&mut self.socket)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        // A few hundred writes show whatever more of them would.
        for piece in bytes.chunks(self.piece.max(bytes.len() / 300)) {
            self.stream().write_all(piece).map_err(failure)?;
        }
        self.stream().flush().map_err(failure)
    }

    /// Closes the sending side of the socket.
    pub(super) fn half_close(&mut self) -> Result<(), String> {
        self.socket.shutdown(Shutdown::Write).map_err(failure)
    }

    pub(super) fn read(&mut self, len: usize) -> Result<Vec<u8>, String> {
        let mut bytes = vec![0; len];
        self.stream().read_exact(&mut bytes).map_err(failure)?;
        Ok(bytes)
    }

    /// Reads a number in network order.
    pub(super) fn read_number(&mut self, len: usize) -> Result<usize, String> {
        Ok(self
            .read(len)?
            .iter()
            .fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Reads a line, and returns it without its end.
    pub(super) fn read_line(&mut self) -> Result<String, String> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            line.extend(self.read(1)?);
        }
        Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
    }
}

fn failure(error: std::io::Error) -> String {
    assert_ne!(
        error.kind(),
        ErrorKind::WouldBlock,
        "the server neither responds nor closes"
    );
    error.to_string()
}
