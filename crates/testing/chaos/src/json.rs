//! Calls of the JSON API, each on a connection of its own.

use anyhow::Context;
use serde_json::Value;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;

pub(crate) async fn call(host: SocketAddr, path: &str, body: Value) -> anyhow::Result<Value> {
    next_response(&mut post(host, path, body).await?).await
}

pub(crate) async fn post(
    host: SocketAddr,
    path: &str,
    body: Value,
) -> anyhow::Result<Lines<BufReader<TcpStream>>> {
    let (mut stream, body) = (TcpStream::connect(host).await?, body.to_string());
    let head = format!("POST /v3/{path} HTTP/1.1\r\nHost: {host}\r\nConnection: close");
    stream
        .write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
        .await?;
    Ok(BufReader::new(stream).lines())
}

/// Returns the status code of the response to `GET path`.
pub(crate) async fn status_of(host: SocketAddr, path: &str) -> anyhow::Result<u16> {
    let mut stream = TcpStream::connect(host).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let line = BufReader::new(stream).lines().next_line().await?;
    let code = line.as_ref().and_then(|line| line.split(' ').nth(1));
    Ok(code.context("no status line")?.parse()?)
}

/// Skips headers and the sizes of chunks. The responses are small, so each is one line.
pub(crate) async fn next_response(lines: &mut Lines<BufReader<TcpStream>>) -> anyhow::Result<Value> {
    loop {
        let line = lines.next_line().await?.context("end of the stream")?;
        if line.starts_with('{') {
            let message: Value = serde_json::from_str(&line)?;
            let response = message.get("result").unwrap_or(&message);
            anyhow::ensure!(response["header"].is_object(), "{line}");
            return Ok(response.clone());
        }
    }
}
