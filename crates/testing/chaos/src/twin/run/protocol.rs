//! The calls of clients, in gRPC and in JSON. None is retried here.

use crate::json::{call, next_response, post};
use anyhow::Context;
use base64::prelude::{BASE64_STANDARD, Engine};
use etcd_client::{Client, ConnectOptions};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[derive(Clone, Copy, Debug)]
pub(super) enum Protocol {
    Grpc,
    Json,
}

#[derive(Clone)]
pub(super) enum Connection {
    Grpc(Box<Client>),
    Json { host: String },
}

/// Returns a gRPC client. It sends no pings, because etcd with default flags closes connections for frequent ones.
pub(super) async fn grpc(host: &str) -> Client {
    let options = ConnectOptions::new().with_connect_timeout(Duration::from_secs(5));
    let client = Client::connect([format!("http://{host}:2379")], Some(options)).await;
    client.expect("connections are made lazily")
}

/// Limits the time of a call.
pub(super) async fn within<T, E: Into<anyhow::Error>>(
    seconds: u64,
    call: impl Future<Output = Result<T, E>>,
) -> anyhow::Result<T> {
    let result = tokio::time::timeout(Duration::from_secs(seconds), call).await;
    result.context("no response")?.map_err(Into::into)
}

impl Connection {
    pub(super) async fn new(protocol: Protocol, host: &str) -> Connection {
        match protocol {
            Protocol::Grpc => Connection::Grpc(Box::new(grpc(host).await)),
            Protocol::Json => Connection::Json {
                host: host.to_owned(),
            },
        }
    }

    pub(super) async fn put(self, key: &str) -> anyhow::Result<()> {
        match self {
            Connection::Grpc(mut client) => Ok(client.put(key, "", None).await.map(drop)?),
            Connection::Json { host } => call(address(&host), "kv/put", with_key(key)).await.map(drop),
        }
    }

    pub(super) async fn get(self, key: &str) -> anyhow::Result<()> {
        match self {
            Connection::Grpc(mut client) => Ok(client.get(key, None).await.map(drop)?),
            Connection::Json { host } => call(address(&host), "kv/range", with_key(key)).await.map(drop),
        }
    }

    pub(super) async fn grant(self, seconds: i64) -> anyhow::Result<i64> {
        match self {
            Connection::Grpc(mut client) => Ok(client.lease_grant(seconds, None).await?.id()),
            Connection::Json { host } => {
                let response = call(address(&host), "lease/grant", json!({"TTL": seconds})).await?;
                Ok(response["ID"].as_str().context("no ID")?.parse()?)
            }
        }
    }

    /// Returns whether the lease still exists.
    pub(super) async fn renew(self, lease: i64) -> anyhow::Result<bool> {
        match self {
            // Opening the stream is a renewal.
            Connection::Grpc(mut client) => match client.lease_keep_alive(lease).await {
                Ok(_) => Ok(true),
                Err(error) if error.to_string().contains("lease not found") => Ok(false),
                Err(error) => Err(error.into()),
            },
            Connection::Json { host } => {
                let response = call(
                    address(&host),
                    "lease/keepalive",
                    json!({"ID": lease.to_string()}),
                )
                .await?;
                Ok(response["TTL"].as_str().unwrap_or("0").parse::<i64>()? > 0)
            }
        }
    }

    /// Watches a key until the watch ends. Calls `notify` for each response, with whether it has events.
    pub(super) async fn watch(
        self,
        key: &str,
        notify: impl Fn(bool),
    ) -> anyhow::Result<std::convert::Infallible> {
        match self {
            Connection::Grpc(mut client) => {
                let mut stream = client.watch(key, None).await?;
                loop {
                    let response = stream.message().await?.context("end of the stream")?;
                    anyhow::ensure!(!response.canceled(), "canceled: {}", response.cancel_reason());
                    notify(!response.events().is_empty());
                }
            }
            Connection::Json { host } => {
                let mut lines =
                    post(address(&host), "watch", json!({"create_request": with_key(key)})).await?;
                loop {
                    let response = next_response(&mut lines).await?;
                    anyhow::ensure!(
                        response["canceled"] != true,
                        "canceled: {}",
                        response["cancel_reason"]
                    );
                    notify(response["events"].is_array());
                }
            }
        }
    }
}

pub(super) async fn metrics(host: &str) -> anyhow::Result<String> {
    let (mut stream, mut page) = (TcpStream::connect((host, 2379)).await?, String::new());
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    stream.read_to_string(&mut page).await?;
    Ok(page)
}

fn with_key(key: &str) -> Value {
    json!({"key": BASE64_STANDARD.encode(key)})
}

pub(super) fn address(host: &str) -> SocketAddr {
    SocketAddr::new(host.parse().expect("hosts are IP addresses"), 2379)
}
