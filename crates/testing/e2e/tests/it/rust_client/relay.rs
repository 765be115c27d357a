//! A link to a member that one response can clog.

use e2e::Cluster;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Once a response contains the marker, its connection delivers no more responses, and no new connection is served.
/// Requests still reach the member.
pub(crate) struct Relay {
    port: u16,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    connections: AtomicUsize,
    is_clogged: AtomicBool,
}

impl Relay {
    pub(crate) async fn start(cluster: &Cluster, marker: &'static str) -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, target) = (
            listener.local_addr().unwrap().port(),
            cluster.members[0].client_port,
        );
        let state = Arc::new(State::default());
        let shared = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await
                && !shared.is_clogged.load(SeqCst)
            {
                shared.connections.fetch_add(1, SeqCst);
                tokio::spawn(serve(client, target, marker, Arc::clone(&shared)));
            }
        });
        Relay { port, state }
    }

    pub(crate) fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns how many connections there have been.
    pub(crate) fn connections(&self) -> usize {
        self.state.connections.load(SeqCst)
    }

    pub(crate) fn is_clogged(&self) -> bool {
        self.state.is_clogged.load(SeqCst)
    }
}

async fn serve(mut client: TcpStream, target: u16, marker: &str, state: Arc<State>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", target)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.split(), server.split());
    let responses = async {
        let mut seen = Vec::new();
        while let count @ 1.. = from_server.read_buf(&mut seen).await? {
            if seen.windows(marker.len()).any(|part| part == marker.as_bytes()) {
                state.is_clogged.store(true, SeqCst);
                std::future::pending::<()>().await;
            }
            to_client.write_all(&seen[seen.len() - count..]).await?;
            // The marker can span two reads.
            seen.drain(..seen.len().saturating_sub(marker.len()));
        }
        Ok(())
    };
    tokio::select! {
        result = responses => result,
        result = tokio::io::copy(&mut from_client, &mut to_server) => result.map(drop),
    }
}
