//! Member as a systemd service. The test provides systemd's notification socket.

use e2e::{Cluster, Setup};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

/// Waits for a message with this line.
fn wait_for(socket: &UnixDatagram, line: &str) {
    socket
        .set_read_timeout(Some(Duration::from_secs(60)))
        .expect("a timeout can be set");
    let mut seen = Vec::new();
    loop {
        let mut bytes = [0; 1000];
        let count = socket
            .recv(&mut bytes)
            .unwrap_or_else(|error| panic!("no {line} after {seen:?}: {error}"));
        let message = String::from_utf8_lossy(&bytes[..count]).into_owned();
        if message.lines().any(|found| found == line) {
            return;
        }
        seen.push(message);
    }
}

/// Catches a missing READY=1. Units with `Type=notify`, as in etcd's packages, would be restarted without end.
async fn assert_reports(name: &str, socket: &UnixDatagram) {
    let mut cluster: Cluster = Setup::default().prepare(1);
    cluster.members[0].set_env(&[("NOTIFY_SOCKET", name), ("WATCHDOG_USEC", "3000000")]);
    cluster.start_all();
    wait_for(socket, "READY=1");
    // No waiting here, because systemd starts dependent units now.
    let mut client = cluster.client().await;
    client
        .put("key", "value", None)
        .await
        .expect("a ready member serves");
    wait_for(socket, "WATCHDOG=1");
    let status = cluster.members[0].stop().await;
    wait_for(socket, "STOPPING=1");
    // systemd treats exit status 143 as a failure.
    assert_eq!(status.signal(), Some(15), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn systemd_receives_ready_watchdog_and_stopping() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    assert_reports(path.to_str().unwrap(), &socket).await;

    let name = format!("quorate-service-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let socket = UnixDatagram::bind_addr(&address).unwrap();
    assert_reports(&format!("@{name}"), &socket).await;
}
