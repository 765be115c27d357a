//! TCP proxy that can cut, stall, delay and corrupt connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Proxy for a port of this machine.
pub struct TcpProxy {
    /// Port on which the proxy listens.
    pub port: u16,
    conditions: Arc<NetworkConditions>,
    accepting: JoinHandle<()>,
}

#[derive(Default)]
struct NetworkConditions {
    stalled: AtomicBool,
    delay_millis: AtomicU64,
    connect_delay_millis: AtomicU64,
    /// Average number of bytes per flipped bit; 0 for none.
    bytes_per_flip: AtomicU64,
    corrupted: AtomicU64,
    /// Connections opened before the latest change are closed.
    generation: watch::Sender<u64>,
}

impl TcpProxy {
    /// Starts a proxy for a port.
    pub async fn start(target: u16) -> TcpProxy {
        TcpProxy::beside(([127, 0, 0, 1], target).into()).await
    }

    /// Starts a proxy on another port of the target's address.
    pub async fn beside(target: SocketAddr) -> TcpProxy {
        let listener = TcpListener::bind((target.ip(), 0)).await.expect("a free port");
        let port = listener.local_addr().expect("it is bound").port();
        let conditions = Arc::new(NetworkConditions::default());
        let shared = conditions.clone();
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(connect(client, target, shared.clone()));
            }
        });
        TcpProxy {
            port,
            conditions,
            accepting,
        }
    }

    /// Closes all connections.
    pub fn cut(&self) {
        self.conditions
            .generation
            .send_modify(|generation| *generation += 1);
    }

    /// Stalls or resumes all traffic. Connections stay open.
    pub fn stall(&self, stalled: bool) {
        self.conditions.stalled.store(stalled, Relaxed);
    }

    /// Flips one bit per `bytes` forwarded, on average; 0 for none.
    pub fn corrupt(&self, bytes: u64) {
        self.conditions.bytes_per_flip.store(bytes, Relaxed);
    }

    /// Returns the number of bits flipped so far.
    pub fn corrupted_bits(&self) -> u64 {
        self.conditions.corrupted.load(Relaxed)
    }

    /// Delays all traffic.
    pub fn delay(&self, by: Duration) {
        self.conditions.delay_millis.store(by.as_millis() as u64, Relaxed);
    }

    /// Delays the beginning of each new connection.
    pub fn delay_connections(&self, by: Duration) {
        let millis = by.as_millis() as u64;
        self.conditions.connect_delay_millis.store(millis, Relaxed);
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.cut();
    }
}

async fn connect(client: TcpStream, target: SocketAddr, conditions: Arc<NetworkConditions>) {
    let mut generation = conditions.generation.subscribe();
    generation.mark_unchanged();
    if let delay @ 1.. = conditions.connect_delay_millis.load(Relaxed) {
        tokio::time::sleep(Duration::from_millis(delay)).await;
    }
    let Ok(server) = TcpStream::connect(target).await else {
        return;
    };
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::select! {
        () = forward(from_client, to_server, &conditions, target.port().into()) => {}
        () = forward(from_server, to_client, &conditions, !u64::from(target.port())) => {}
        _ = generation.changed() => {}
    }
}

/// Reads ahead while earlier bytes wait, so that their delays do not add up.
async fn forward(mut from: OwnedReadHalf, to: OwnedWriteHalf, conditions: &NetworkConditions, seed: u64) {
    let (sender, in_flight) = mpsc::channel(64);
    let read = async move {
        let mut bytes = vec![0; 16 << 10];
        while let Ok(length @ 1..) = from.read(&mut bytes).await {
            let _ = sender.send((Instant::now(), bytes[..length].to_vec())).await;
        }
        drop(sender);
        std::future::pending().await
    };
    tokio::select! {
        () = read => {}
        () = deliver(in_flight, to, conditions, seed) => {}
    }
}

async fn deliver(
    mut in_flight: mpsc::Receiver<(Instant, Vec<u8>)>,
    mut to: OwnedWriteHalf,
    conditions: &NetworkConditions,
    seed: u64,
) {
    // Varies the positions, because connections that always break at the same byte would never make progress.
    let mut rng_state = seed ^ conditions.corrupted.load(Relaxed) << 32;
    while let Some((arrived, mut bytes)) = in_flight.recv().await {
        while conditions.stalled.load(Relaxed) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let delay = conditions.delay_millis.load(Relaxed);
        if delay > 0 {
            tokio::time::sleep_until(arrived + Duration::from_millis(delay)).await;
        }
        let bytes_per_flip = conditions.bytes_per_flip.load(Relaxed);
        if bytes_per_flip > 0 {
            for byte in &mut bytes {
                rng_state = rng_state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1_442_695_040_888_963_407);
                if (rng_state >> 33).is_multiple_of(bytes_per_flip) {
                    *byte ^= 1 << (rng_state >> 30 & 7);
                    conditions.corrupted.fetch_add(1, Relaxed);
                }
            }
        }
        if to.write_all(&bytes).await.is_err() {
            return;
        }
    }
}
