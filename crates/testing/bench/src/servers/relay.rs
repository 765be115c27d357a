//! The commands that run the relay, and that measure its error.

use crate::Result;
use crate::clock;
use crate::outcome::number;
use bench::relay::Relay;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

const ANY_PORT: &str = "127.0.0.1:0";
const PING_TIME: clock::Nanos = clock::SECOND;
const PINGS_MIN: usize = 20;
const STREAM_BYTES: u64 = 256 << 20;

/// Parses `LISTEN=TARGET`.
pub(crate) fn route(text: &str) -> std::result::Result<(SocketAddr, SocketAddr), &'static str> {
    let parse = || {
        let (listen, target) = text.split_once('=')?;
        Some((listen.parse().ok()?, target.parse().ok()?))
    };
    parse().ok_or("expected two addresses, such as 127.0.0.1:2381=127.0.0.1:2380")
}

/// Relays until the process is ended.
pub(crate) fn serve(round_trip: Duration, routes: &[(SocketAddr, SocketAddr)]) -> Result<()> {
    let mut relay = Relay::new(round_trip)?;
    for (listen, target) in routes {
        relay
            .listen(*listen, *target)
            .map_err(|error| crate::Error::Precondition(format!("cannot listen on {listen}: {error}")))?;
    }
    match relay.run()? {}
}

/// Prints how much longer than the round trip an echo takes through the relay, compared with a direct connection.
pub(crate) fn check(round_trip: Duration) -> Result<()> {
    let server = TcpListener::bind(ANY_PORT)?;
    let direct = server.local_addr()?;
    std::thread::spawn(move || server.incoming().try_for_each(|socket| echo(&socket?)));
    let mut relay = Relay::new(round_trip)?;
    let relayed = relay.listen(SocketAddr::new(direct.ip(), 0), direct)?;
    std::thread::spawn(|| relay.run());

    let base = ping(direct)?;
    let base = base[base.len() / 2];
    let times = ping(relayed)?;
    let nominal = round_trip.as_secs_f64() * 1e3;
    let error = |percent: usize| times[times.len() * percent / 100] - base - nominal;
    println!(
        "round trip {nominal} ms: error {:+.3} ms (median of {} echoes; 10% {:+.3}, 90% {:+.3}), {} MB/s in both directions",
        error(50),
        times.len(),
        error(10),
        error(90),
        number(stream(relayed, round_trip)?)
    );
    Ok(())
}

fn echo(mut socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut buffer = vec![0; 256 * 1024];
    while let length @ 1.. = socket.read(&mut buffer)? {
        socket.write_all(&buffer[..length])?;
    }
    Ok(())
}

/// Returns the sorted durations of echoes, in milliseconds.
fn ping(address: SocketAddr) -> io::Result<Vec<f64>> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    let (mut message, mut times) = ([0; 300], Vec::new());
    let end = clock::now() + PING_TIME;
    while clock::now() < end || times.len() < PINGS_MIN {
        let start = clock::now();
        socket.write_all(&message)?;
        socket.read_exact(&mut message)?;
        times.push((clock::now() - start) as f64 / 1e6);
    }
    times.sort_by(f64::total_cmp);
    Ok(times)
}

/// Returns the megabytes per second of a long echo.
fn stream(address: SocketAddr, round_trip: Duration) -> io::Result<f64> {
    let socket = TcpStream::connect(address)?;
    let mut sender = socket.try_clone()?;
    let start = clock::now();
    std::thread::spawn(move || {
        let block = vec![0; 1 << 20];
        (0..STREAM_BYTES >> 20).try_for_each(|_| sender.write_all(&block))?;
        sender.shutdown(Shutdown::Write)
    });
    let bytes = io::copy(
        &mut io::BufReader::with_capacity(1 << 20, socket),
        &mut io::sink(),
    )?;
    let elapsed = Duration::from_nanos(clock::now() - start).saturating_sub(round_trip);
    Ok(bytes as f64 / 1e6 / elapsed.as_secs_f64())
}
