//! A cluster of one member behind a gateway.

use gateway::{Accept, AllowedProtocols, Listener};
use model::pb::etcdserverpb as pb;
use model::{ClusterId, MemberId};
use node::{Bootstrap, Handle, NoPeers};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::net::{UnixListener, UnixStream};

/// Connects to the gateway. The first call starts it, and it runs until the process ends.
pub(super) async fn connect() -> UnixStream {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    let path = match PATH.get() {
        Some(path) => path.clone(),
        None => {
            let path = start().await;
            PATH.get_or_init(|| path).clone()
        }
    };
    UnixStream::connect(path).await.expect("the gateway listens")
}

async fn start() -> PathBuf {
    // Never deleted, because the gateway runs until the process ends.
    let dir = crate::scratch::directory().keep();
    let registry = prometheus::Registry::new();
    let node = Handle::start(
        node::Options::for_tests(),
        resources(dir.join("data"), registry.clone()),
    )
    .expect("a member of one starts");
    node.ready().await;
    let path = dir.join("socket");
    let socket = UnixListener::bind(&path).expect("a path of our own");
    let options = gateway::Options {
        rpc_threads: 1,
        discovery_service: true,
        ..gateway::Options::default()
    };
    let listeners = vec![Listener::plain(Accept::Unix(socket), AllowedProtocols::All)];
    tokio::spawn(gateway::serve(
        options,
        listeners,
        node,
        registry,
        std::future::pending(),
    ));
    path
}

fn resources(data_dir: PathBuf, registry: prometheus::Registry) -> node::Resources {
    let id = MemberId(1);
    let bootstrap = Bootstrap::New {
        member: id,
        cluster: ClusterId(1),
        members: vec![pb::Member {
            id: id.0,
            name: "one".into(),
            peer_urls: vec!["http://127.0.0.1:2380".into()],
            ..Default::default()
        }],
    };
    node::Resources {
        registry,
        ..node::Resources::for_tests(data_dir, bootstrap, Arc::new(NoPeers))
    }
}
