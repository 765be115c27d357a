// A tonic client that balances its calls over the registered servers while they come and go.
//
//     ETCDCTL_ENDPOINTS=127.0.0.1:12379 cargo run -p quorate-client --example balance

use quorate_client::{Cache, Client, Event, Registration};
use std::collections::BTreeSet;
use std::time::Duration;
use tonic::transport::channel::Change;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Endpoint, Server};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const PREFIX: &str = "example/services/web/";

/// Returns a channel to all instances in the cache. Their values are URLs.
fn balance(instances: &Cache) -> Channel {
    let (channel, endpoints) = Channel::balance_channel(64);
    let mut updates = instances.updates();
    tokio::spawn(async move {
        while let Some(change) = updates.next().await {
            for event in change.events {
                let key = event.key_value().key().to_vec();
                let change = match (&event, Endpoint::from_shared(event.key_value().value().to_vec())) {
                    (Event::Put(_), Ok(endpoint)) => Change::Insert(key, with_timeouts(endpoint)),
                    _ => Change::Remove(key),
                };
                if endpoints.send(change).await.is_err() {
                    return;
                }
            }
        }
    });
    channel
}

/// A server that has crashed stays registered until its lease expires. Calls to it should fail instead of hanging.
fn with_timeouts(endpoint: Endpoint) -> Endpoint {
    endpoint
        .connect_timeout(Duration::from_secs(1))
        .http2_keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(2))
}

/// Starts a server that puts its name into every response, and registers it.
async fn serve(client: &Client, name: &'static str) -> Result<Registration> {
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?.with_nodelay(Some(true));
    let url = format!("http://{}", incoming.local_addr()?);
    let sign = move |mut response: http::Response<tonic::body::Body>| {
        response
            .headers_mut()
            .insert("server", http::HeaderValue::from_static(name));
        response
    };
    let service = tower::util::MapResponse::new(tonic_health::server::health_reporter().1, sign);
    tokio::spawn(Server::builder().serve_with_incoming(service, incoming));
    Ok(client.register(format!("{PREFIX}{name}"), url).await?)
}

/// Makes calls until exactly these servers answer them.
async fn call_until(channel: &Channel, servers: &[&str]) -> Result<()> {
    loop {
        let mut answered = BTreeSet::new();
        for _ in 0..30 {
            let response = HealthClient::new(channel.clone())
                .check(HealthCheckRequest::default())
                .await?;
            answered.insert(
                response
                    .metadata()
                    .get("server")
                    .ok_or("no name")?
                    .to_str()?
                    .to_owned(),
            );
        }
        if answered.iter().eq(servers) {
            println!("30 calls were answered by {answered:?}");
            return Ok(());
        }
    }
}

async fn run(client: &Client) -> Result<()> {
    let channel = balance(&client.cache(PREFIX).await?);
    let first = serve(client, "a").await?;
    call_until(&channel, &["a"]).await?;
    let _others = (serve(client, "b").await?, serve(client, "c").await?);
    call_until(&channel, &["a", "b", "c"]).await?;
    first.deregister().await?;
    call_until(&channel, &["b", "c"]).await
}

#[tokio::main]
async fn main() -> Result<()> {
    run(&Client::from_env().await?).await
}
