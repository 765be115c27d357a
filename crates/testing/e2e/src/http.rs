//! Minimal HTTP/1.1 client.

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Returns status and body of `GET path` on a port of this machine.
pub async fn get(port: u16, path: &str) -> anyhow::Result<(u16, String)> {
    send(port, "GET", path, &[], "").await
}

/// Returns status and body of the response to `PUT path`.
pub async fn put(port: u16, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
    send(port, "PUT", path, &[], body).await
}

/// Returns status and body of the response to a request with further headers.
pub async fn send(
    port: u16,
    method: &str,
    path: &str,
    headers: &[(&str, String)],
    body: &str,
) -> anyhow::Result<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let length = match body.len() {
        0 => String::new(),
        length => format!("Content-Length: {length}\r\n"),
    };
    let headers = String::from_iter(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}{length}\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    let end = response.windows(4).position(|bytes| bytes == b"\r\n\r\n");
    let (head, body) = response.split_at(end.context("an empty line after the head")? + 4);
    let head = String::from_utf8_lossy(head).to_lowercase();
    let status = head.split(' ').nth(1).context("a status line")?.parse()?;
    let body = match head.contains("\r\ntransfer-encoding: chunked\r\n") {
        true => join_chunks(body).context("whole chunks")?,
        false => body.to_vec(),
    };
    Ok((status, String::from_utf8_lossy(&body).into_owned()))
}

/// etcd's chunks can end in the middle of a line.
fn join_chunks(mut chunks: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line = chunks.split_off(..=chunks.iter().position(|byte| *byte == b'\n')?)?;
        let size = usize::from_str_radix(str::from_utf8(line).ok()?.trim(), 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.extend_from_slice(&chunks.split_off(..size + 2)?[..size]);
    }
}
