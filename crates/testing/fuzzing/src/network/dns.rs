//! Responses of a name server to SRV queries.

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use rpc_client::discovery::Resolver;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::runtime::Runtime;

/// Timeout of the resolver, which applies when it ignores a response.
const TIMEOUT: Duration = Duration::from_millis(5);

struct Fixture {
    runtime: Runtime,
    server: UdpSocket,
    resolver: Resolver,
}

static FIXTURE: LazyLock<Mutex<Fixture>> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build().expect("a runtime");
    let server = runtime
        .block_on(UdpSocket::bind("127.0.0.1:0"))
        .expect("a socket");
    let mut connection = ConnectionConfig::udp();
    connection.port = server.local_addr().expect("a bound socket has an address").port();
    let name_server = NameServerConfig::new([127, 0, 0, 1].into(), true, vec![connection]);
    let config = ResolverConfig::from_name_servers(vec![name_server]);
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.timeout = TIMEOUT;
    options.attempts = 0;
    options.cache_size = 0;
    let resolver = Resolver::from_resolver(builder.build().expect("a resolver"));
    Mutex::new(Fixture {
        runtime,
        server,
        resolver,
    })
});

/// Resolves SRV records with the input as response. The ID, and the query if there is room for it, are corrected first.
pub(crate) fn run(data: &[u8]) -> bool {
    let fixture = FIXTURE.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
    let lookup = fixture.resolver.client_endpoints("example", "");
    let respond = async {
        let mut query = [0; 1500];
        while let Ok((len, client)) = fixture.server.recv_from(&mut query).await {
            let query = &query[..len];
            let mut response = query[..2].to_vec();
            match data.split_at_checked(10) {
                Some((head, records)) => {
                    response.extend_from_slice(head);
                    response.extend(query.get(12..len - 11).unwrap_or_default());
                    response.extend_from_slice(records);
                }
                None => response.extend_from_slice(data),
            }
            response.truncate(1400);
            let _ = fixture.server.send_to(&response, client).await;
        }
    };
    fixture.runtime.block_on(async {
        tokio::select! {
            records = lookup => records.is_ok(),
            () = respond => false,
        }
    })
}
