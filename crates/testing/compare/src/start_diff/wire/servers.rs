//! A member and two gRPC proxies of one product.

use super::http1::Http1;
use super::link::{Link, Route};
use crate::start_diff::member::spawn;
use crate::start_diff::{certificates, probe};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use tempfile::TempDir;
use test_support::process::{Process, ReservedPort, reserve_port};

/// Running servers with the same data in both products. They stop when this value is dropped.
pub struct Servers {
    /// In the order of [`Route`].
    addresses: [SocketAddr; 4],
    _processes: Vec<Process>,
    _dir: TempDir,
}

impl Servers {
    /// Starts the servers of `program`, and stores the keys that the cases read.
    pub fn start(program: &Path) -> Servers {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, content) in certificates::plain().files {
            std::fs::write(dir.path().join(name), content).expect("a file");
        }
        let reserved = [(); 5].map(|()| reserve_port());
        let [member, member_tls, proxy, proxy_tls, peer] = reserved.each_ref().map(ReservedPort::address);
        let start = |log: &str, flags: String, address: SocketAddr| {
            let flags = flags.split(' ').map(str::to_owned);
            let mut process = spawn(program, dir.path(), log, flags, &[]);
            let listens = process.wait_for(|| TcpStream::connect(address).ok());
            listens.unwrap_or_else(|| panic!("{}", process.log()));
            process
        };
        let tls = "--cert-file=own.pem --key-file=own.key";
        let flags = format!(
            "--data-dir=data --unsafe-no-fsync --listen-peer-urls=http://{peer} {tls} \
             --initial-advertise-peer-urls=http://{peer} --initial-cluster=default=http://{peer} \
             --listen-client-urls=http://{member},https://{member_tls} --advertise-client-urls=http://{member}"
        );
        let mut first = start("member.log", flags, member_tls);
        let is_healthy =
            || probe::get(probe::with_timeout(TcpStream::connect(member).ok()?), "/health").then_some(());
        first.wait_for(is_healthy).expect("a healthy member");
        let flags = |address| {
            format!(
                "grpc-proxy start --endpoints=http://{member} --listen-addr={address} --advertise-client-url={address}"
            )
        };
        let processes = vec![
            first,
            start("proxy.log", flags(proxy), proxy),
            start("proxy-tls.log", format!("{} {tls}", flags(proxy_tls)), proxy_tls),
        ];
        let servers = Servers {
            addresses: [member, member_tls, proxy, proxy_tls],
            _processes: processes,
            _dir: dir,
        };
        servers.fill();
        servers
    }

    pub(super) fn address(&self, route: Route) -> SocketAddr {
        self.addresses[route as usize]
    }

    /// Writes the revisions 2 to 8, and the lease 1000.
    fn fill(&self) {
        let mut link = Link::open(self, Route::Member, usize::MAX);
        let mut post = |path, body: &str| Http1::post(path, body).send(&mut link).expect("a write");
        let small = [
            (&b"foo"[..], 3),
            (b"fop", 120),
            (b"\xfb\xff", 1),
            (b"big", 70_000),
        ];
        for (key, len) in small.into_iter().chain([(&b"huge"[..], 1_100_000); 3]) {
            let [key, value] = [key, &vec![b'x'; len]].map(|bytes| BASE64_STANDARD.encode(bytes));
            post("/v3/kv/put", &format!(r#"{{"key":"{key}","value":"{value}"}}"#));
        }
        post("/v3/lease/grant", r#"{"ID":1000,"TTL":9000}"#);
    }
}
