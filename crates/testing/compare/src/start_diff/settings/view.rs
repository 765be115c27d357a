//! The effects of a member's settings that can be seen from outside.

use crate::start_diff::probe::with_timeout;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;

/// Facts about a member, such as `max-txn-ops 128`.
pub(super) type View = Vec<String>;

/// The ports that an input may use.
#[derive(Clone, Copy)]
pub(super) struct Ports {
    pub client: u16,
    pub peer: u16,
    pub other: u16,
}

pub(super) fn is_healthy(ports: Ports) -> bool {
    call(ports, "localhost", "/health", None).is_some()
}

/// Returns the body of a successful response. With a body, the method is POST.
fn call(ports: Ports, host: &str, path: &str, body: Option<Value>) -> Option<String> {
    let mut stream = with_timeout(TcpStream::connect(("127.0.0.1", ports.client)).ok()?);
    let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body.to_string()));
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).ok()?;
    let mut response = String::new();
    // A server may reset the connection after its response.
    let _ = stream.read_to_string(&mut response);
    let (head, mut rest) = response.split_once("\r\n\r\n")?;
    if !head.starts_with("HTTP/1.1 200") {
        return None;
    }
    if !head.contains("chunked") {
        return Some(rest.to_owned());
    }
    let mut body = String::new();
    while let Some((length, after)) = rest.trim_start().split_once("\r\n") {
        let chunk;
        (chunk, rest) = after.split_at_checked(usize::from_str_radix(length, 16).ok()?)?;
        body += chunk;
    }
    Some(body)
}

/// Asks a running member. Returns `None` if it does not even serve its metrics.
pub(super) fn of_clients(ports: Ports, dir: &Path) -> Option<View> {
    let post = |path: &str, body| call(ports, "localhost", &format!("/v3/{path}"), Some(body));
    let mut view = View::new();
    if let Some(list) = post("cluster/member/list", json!({})) {
        let list: Value = serde_json::from_str(&list).expect("JSON");
        view.push(format!(
            "cluster {} {}",
            list["header"]["cluster_id"], list["members"]
        ));
        let read = json!({"request_range": {"key": "YQ=="}});
        let counts: Vec<usize> = (1..=128).collect();
        let fits = |count: &usize| post("kv/txn", json!({"success": vec![&read; *count]})).is_some();
        view.push(format!("max-txn-ops {}", counts.partition_point(fits)));
        let large = post("kv/put", json!({"key": "YQ==", "value": "A".repeat(4000)}));
        view.push(format!("takes 3 kB: {}", large.is_some()));
    }
    let metrics = call(ports, "localhost", "/metrics", None)?;
    let quota = (metrics.lines()).find_map(|line| line.strip_prefix("etcd_server_quota_backend_bytes "));
    view.push(format!(
        "quota {}",
        quota.expect("a quota").parse::<f64>().expect("a number")
    ));
    let hosts = ["a.example", "b.example"].into_iter();
    let hosts = hosts.filter(|host| call(ports, host, "/version", None).is_some());
    view.push(format!("hosts {:?}", hosts.collect::<Vec<_>>()));
    for (name, port) in [
        ("client", ports.client),
        ("peer", ports.peer),
        ("other", ports.other),
    ] {
        let hosts = ["127.0.0.1", "127.0.0.2", "::1"].into_iter();
        // Without a listener, a connection to a local port can have that port as its own, and succeed.
        let listens = |host: &&str| {
            TcpStream::connect((*host, port))
                .is_ok_and(|stream| stream.local_addr().is_ok_and(|own| own.port() != port))
        };
        view.push(format!(
            "{name} port {:?}",
            hosts.filter(listens).collect::<Vec<_>>()
        ));
    }
    view.push(format!(
        "socket: {}",
        UnixStream::connect(dir.join("socket:1")).is_ok()
    ));
    Some(view)
}

/// Describes the directories and logs that a member has left.
pub(super) fn of_files(dir: &Path) -> View {
    let entries = std::fs::read_dir(dir).expect("a directory").flatten();
    let mut view: View = entries
        .filter_map(|entry| {
            let (path, name) = (entry.path(), entry.file_name());
            if path.is_dir() {
                return Some(format!(
                    "{name:?} has the Raft log: {}",
                    path.join("member/wal").exists()
                ));
            }
            let text = std::fs::read_to_string(path).ok()?;
            let line = text
                .lines()
                .find(|line| line.contains("ready to serve client requests"))?;
            Some(format!(
                "{name:?} has info lines, in JSON: {}",
                line.starts_with('{')
            ))
        })
        .collect();
    view.sort();
    view
}
