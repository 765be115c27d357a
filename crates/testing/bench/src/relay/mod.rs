//! TCP relay that delays all bytes by a constant time, to simulate the distance between members without netem.
//!
//! It keeps the order of the bytes and does not limit the bandwidth. The handshake of TCP is not delayed.

mod alarm;
mod connection;
mod kernel;

use alarm::Alarm;
use connection::Connection;
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

/// Token of the alarm and of all listeners. The sockets of connection N have the tokens 2N and 2N + 1.
const ALARM: Token = Token(usize::MAX);
const LISTENER: Token = Token(usize::MAX - 1);

const READ_BYTES: usize = 256 * 1024;

/// Parses a number of milliseconds, which may have a fraction.
pub fn parse_millis(text: &str) -> Result<Duration, String> {
    let millis = text.parse::<f64>().map_err(|error| error.to_string())?;
    Duration::try_from_secs_f64(millis / 1e3).map_err(|error| error.to_string())
}

/// A relay with its ports and connections. One thread serves all of them.
pub struct Relay {
    poll: Poll,
    alarm: Alarm,
    one_way: Duration,
    /// Each listener with its target.
    routes: Vec<(TcpListener, SocketAddr)>,
    connections: BTreeMap<usize, Connection>,
    accepted: usize,
}

impl Relay {
    /// Creates a relay that delays each direction by half of the round trip.
    pub fn new(round_trip: Duration) -> io::Result<Relay> {
        let poll = Poll::new()?;
        Ok(Relay {
            alarm: Alarm::new(poll.registry(), ALARM)?,
            poll,
            one_way: round_trip / 2,
            routes: Vec::new(),
            connections: BTreeMap::new(),
            accepted: 0,
        })
    }

    /// Forwards the connections of an address to a target. Returns the bound address.
    pub fn listen(&mut self, address: SocketAddr, target: SocketAddr) -> io::Result<SocketAddr> {
        let mut listener = TcpListener::bind(address)?;
        let registry = self.poll.registry();
        registry.register(&mut listener, LISTENER, Interest::READABLE)?;
        let bound = listener.local_addr()?;
        self.routes.push((listener, target));
        Ok(bound)
    }

    /// Serves the connections. Gives this thread real-time priority if that is allowed, because a network does not
    /// wait for a free core.
    pub fn run(mut self) -> io::Result<Infallible> {
        kernel::try_real_time_priority();
        let mut events = Events::with_capacity(256);
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let next_due = self.connections.values().filter_map(Connection::next_due).min();
            self.alarm.set(next_due)?;
            let has_input = self.connections.values().any(Connection::has_input);
            match self.poll.poll(&mut events, has_input.then_some(Duration::ZERO)) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in &events {
                match event.token() {
                    ALARM => self.alarm.on_expiry(),
                    LISTENER => self.accept()?,
                    Token(token) => {
                        if let Some(connection) = self.connections.get_mut(&(token / 2)) {
                            connection.on_event(token % 2, event);
                        }
                    }
                }
            }
            let horizon = self.alarm.horizon();
            self.connections.retain(|_, connection| {
                connection.deliver(horizon);
                connection.receive(&mut buffer, self.one_way);
                !connection.has_ended()
            });
        }
    }

    fn accept(&mut self) -> io::Result<()> {
        for route in 0..self.routes.len() {
            loop {
                let (listener, target) = &self.routes[route];
                match listener.accept() {
                    // If the target is down, the caller sees its connection closed.
                    Ok((caller, _)) => drop(self.connect(caller, *target)),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    fn connect(&mut self, caller: TcpStream, target: SocketAddr) -> io::Result<()> {
        self.accepted += 1;
        let mut sockets = [caller, TcpStream::connect(target)?];
        for (side, socket) in sockets.iter_mut().enumerate() {
            socket.set_nodelay(true)?;
            kernel::enable_timestamps(socket)?;
            let token = Token(2 * self.accepted + side);
            let interest = Interest::READABLE | Interest::WRITABLE;
            self.poll.registry().register(socket, token, interest)?;
        }
        self.connections.insert(self.accepted, Connection::new(sockets));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{Shutdown, TcpListener, TcpStream};

    /// Returns a connection to a new relay.
    fn connect_through(round_trip: Duration, target: SocketAddr) -> TcpStream {
        let mut relay = Relay::new(round_trip).unwrap();
        let address = relay.listen(([127, 0, 0, 1], 0).into(), target).unwrap();
        std::thread::spawn(|| relay.run());
        let socket = TcpStream::connect(address).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        socket
    }

    /// A relay that waited once for each read would need more than 128 times 0.2 s for each direction.
    #[test]
    fn a_long_stream_arrives_in_order_and_is_delayed_once() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let round_trip = Duration::from_millis(400);
        let mut client = connect_through(round_trip, server.local_addr().unwrap());
        let sent: Vec<u8> = (0..8u32 << 20).flat_map(u32::to_le_bytes).collect();
        let start = kernel::now();
        client.write_all(&sent).unwrap();
        client.shutdown(Shutdown::Write).unwrap();

        let (mut socket, _) = server.accept().unwrap();
        let mut received = Vec::new();
        socket.read_to_end(&mut received).unwrap();
        socket.write_all(&received).unwrap();
        drop(socket);

        let mut echoed = Vec::new();
        client.read_to_end(&mut echoed).unwrap();
        let elapsed = kernel::now() - start;
        assert!(echoed == sent);
        assert!(elapsed >= round_trip && elapsed < 50 * round_trip, "{elapsed:?}");
    }

    #[test]
    fn the_caller_of_a_closed_port_is_disconnected() {
        // The port of an outgoing connection has no listener, and no other test can take it.
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let outgoing = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let mut client = connect_through(Duration::from_millis(2), outgoing.local_addr().unwrap());
        let result = client.read(&mut [0]).map_err(|error| error.kind());
        assert!(
            matches!(result, Ok(0) | Err(ErrorKind::ConnectionReset)),
            "{result:?}"
        );
    }
}
