//! Large bursts of Go's clientv3, directly and through reverse proxies. The client must lose nothing.

use e2e::{Cluster, Setup, eventually, reserve_port};
use prerequisites::needs;
use std::process::{Child, Command};
use std::time::Duration;
use tokio::net::TcpStream;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/programs/go");

async fn start() -> Cluster {
    Setup::default().flag("--bcrypt-cost=4").start(1).await
}

fn send_bursts(port: u16, calls: usize) {
    let output = Command::new("go")
        .args(["run", "-mod=mod", "./bursts", &format!("-burst={calls}")])
        .current_dir(PROGRAMS)
        .env("GOFLAGS", "-modcacherw")
        .env("ENDPOINTS", format!("127.0.0.1:{port}"))
        .output()
        .expect("Go is installed");
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
}

/// Stops a reverse proxy, also after a failure.
struct ReverseProxy(Child);

impl Drop for ReverseProxy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends bursts through `program`, whose last argument is the configuration file.
async fn send_bursts_through(program: &str, arguments: &[&str], configuration: &str) {
    let cluster = start().await;
    let reserved = reserve_port();
    let port = reserved.port();
    let configuration = configuration
        .replace("MEMBER", &cluster.members[0].client_port.to_string())
        .replace("PORT", &port.to_string())
        .replace("DIRECTORY", &cluster.dir().to_string_lossy());
    let file = cluster.dir().join("reverse-proxy.conf");
    std::fs::write(&file, configuration).unwrap();
    let _proxy = ReverseProxy(Command::new(program).args(arguments).arg(file).spawn().unwrap());
    eventually(Duration::from_secs(60), async || {
        TcpStream::connect(("127.0.0.1", port)).await?;
        Ok(())
    })
    .await;
    // Reverse proxies allow about 100 calls on a connection by default, and 1,000 here.
    send_bursts(port, 990);
}

/// Catches: a client that gives up thousands of calls loses its connection, with its watches and leases.
#[needs("go")]
#[tokio::test(flavor = "multi_thread")]
async fn go_client_survives_its_bursts() {
    let cluster = start().await;
    send_bursts(cluster.members[0].client_port, 9000);
}

#[needs("go", "haproxy")]
#[tokio::test(flavor = "multi_thread")]
async fn go_client_survives_its_bursts_through_haproxy() {
    let configuration = include_str!("../../programs/go/bursts/haproxy.cfg");
    send_bursts_through("haproxy", &["-f"], configuration).await;
}

#[needs("go", "nginx")]
#[tokio::test(flavor = "multi_thread")]
async fn go_client_survives_its_bursts_through_nginx() {
    let configuration = include_str!("../../programs/go/bursts/nginx.conf");
    send_bursts_through("nginx", &["-e", "stderr", "-c"], configuration).await;
}
