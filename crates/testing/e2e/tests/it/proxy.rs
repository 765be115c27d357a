//! `quorate gateway`: a TCP proxy in front of a cluster.

use e2e::{Cluster, eventually, server_binary};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

struct Gateway {
    process: Child,
    address: String,
    _reserved: e2e::ReservedPort,
}

impl Gateway {
    fn start(endpoints: &[String]) -> Gateway {
        let free = e2e::reserve_port();
        let address = free.address().to_string();
        let process = Command::new(server_binary())
            .args(["gateway", "start", "--retry-delay=100ms"])
            .arg(format!("--endpoints={}", endpoints.join(",")))
            .arg(format!("--listen-addr={address}"))
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Gateway {
            process,
            address,
            _reserved: free,
        }
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_client_survives_member_failures() {
    let mut cluster = Cluster::start(3).await;
    let gateway = Gateway::start(&cluster.endpoints());
    let url = format!("http://{}", gateway.address);
    for round in 0..3 {
        eventually(Duration::from_secs(30), || async {
            let mut client = e2e::connect(std::slice::from_ref(&url)).await;
            client.put("round", round.to_string(), None).await?;
            Ok(())
        })
        .await;
        cluster.members[round].kill();
        // The other two still accept writes. The member restarts before the next one is killed.
        eventually(Duration::from_secs(30), || async {
            let mut client = e2e::connect(std::slice::from_ref(&url)).await;
            client.put("without", round.to_string(), None).await?;
            Ok(())
        })
        .await;
        cluster.members[round].start();
        cluster.wait_serving(round).await;
    }
}

#[test]
fn gateway_reports_invalid_arguments() {
    let run = |args: &[&str]| {
        let output = Command::new(server_binary())
            .arg("gateway")
            .args(args)
            .output()
            .unwrap();
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };
    let (code, message) = run(&[
        "start",
        "--endpoints=127.0.0.1:23791",
        "--listen-addr=127.0.0.1:23791",
    ]);
    assert!(
        code == Some(1) && message.contains("should not resolve to the gateway listen addr"),
        "{message}"
    );
    let (code, message) = run(&["start", "--endpoints=nonsense"]);
    assert!(
        code == Some(1) && message.contains("error parsing endpoint \"nonsense\""),
        "{message}"
    );
    let (code, message) = run(&["stop"]);
    assert!(
        code == Some(1) && message.contains("unknown command \"stop\""),
        "{message}"
    );
}
