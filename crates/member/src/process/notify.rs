//! Notifications to systemd (sd_notify(3)): readiness, state and watchdog. Without systemd, they are skipped.
//!
//! The crate `sd-notify` 0.5 cannot replace this: it reaches no abstract socket, and blocks while the manager does not read.

use anyhow::Context;
use model::pb::etcdserverpb::RangeRequest;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;
use tracing::warn;

/// Extension of the start timeout per notification.
const EXTENSION: Duration = Duration::from_secs(60);

/// The connection to the service manager.
#[derive(Clone, Default)]
pub struct ServiceManager(Option<Arc<Connection>>);

struct Connection {
    socket: UnixDatagram,
    address: SocketAddr,
}

impl ServiceManager {
    /// Connects to the socket that the environment names.
    pub fn from_environment() -> ServiceManager {
        let Some(name) = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else {
            return ServiceManager::default();
        };
        match Connection::new(&name) {
            Ok(connection) => ServiceManager(Some(Arc::new(connection))),
            Err(error) => {
                warn!(socket = ?name, %error, "cannot notify systemd: NOTIFY_SOCKET is not usable");
                ServiceManager::default()
            }
        }
    }

    /// Sets the text that `systemctl status` shows.
    pub(crate) fn status(&self, status: &str) {
        self.send(&format!("STATUS={status}"));
    }

    /// Reports that the member serves clients: `systemctl start` returns, and dependent units start.
    pub fn ready(&self, status: &str) {
        self.send(&format!("READY=1\nSTATUS={status}"));
    }

    /// Reports that the member shuts down.
    pub(crate) fn stopping(&self, status: &str) {
        self.send(&format!("STOPPING=1\nSTATUS={status}"));
    }

    /// Keeps systemd's start timeout from expiring until the returned value is dropped.
    pub(crate) fn extend_start(&self) -> PeriodicNotification {
        let message = format!("EXTEND_TIMEOUT_USEC={}", EXTENSION.as_micros());
        self.repeat(message, EXTENSION / 4)
    }

    /// Keeps both the start timeout and the watchdog from expiring until the returned value is dropped.
    pub(crate) fn keep_alive(&self) -> PeriodicNotification {
        let message = format!("WATCHDOG=1\nEXTEND_TIMEOUT_USEC={}", EXTENSION.as_micros());
        self.repeat(message, Duration::from_secs(1))
    }

    fn repeat(&self, message: String, interval: Duration) -> PeriodicNotification {
        let manager = self.clone();
        PeriodicNotification::spawn(self, async move {
            loop {
                manager.send(&message);
                tokio::time::sleep(interval).await;
            }
        })
    }

    /// Notifies systemd's watchdog, if the unit has one, for as long as this member serves reads, as `/livez` checks.
    pub(crate) fn watch(&self, node: node::Handle) -> PeriodicNotification {
        let variable = |name| std::env::var(name).ok();
        let Some(limit) = watchdog(variable("WATCHDOG_USEC"), variable("WATCHDOG_PID")) else {
            return PeriodicNotification(None);
        };
        let manager = self.clone();
        PeriodicNotification::spawn(self, async move {
            loop {
                match tokio::time::timeout(limit / 2, read(&node)).await {
                    Ok(Ok(())) => manager.send("WATCHDOG=1"),
                    Ok(Err(error)) => warn!(%error, "watchdog notification skipped: cannot read the store"),
                    Err(_) => {
                        warn!(after = ?limit / 2, "watchdog notification skipped: timed out reading the store")
                    }
                }
                tokio::time::sleep(limit / 3).await;
            }
        })
    }

    fn send(&self, message: &str) {
        let Some(connection) = &self.0 else {
            return;
        };
        let sent = connection
            .socket
            .send_to_addr(message.as_bytes(), &connection.address);
        if let Err(error) = sent {
            warn!(%error, state = message, "cannot notify systemd");
        }
    }
}

impl Connection {
    fn new(name: &OsStr) -> io::Result<Connection> {
        let address = match name.as_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(name)?,
        };
        let socket = UnixDatagram::unbound()?;
        // A service manager that does not read must not block the member.
        socket.set_nonblocking(true)?;
        Ok(Connection { socket, address })
    }
}

/// Task that sends notifications until this value is dropped.
pub(crate) struct PeriodicNotification(Option<AbortHandle>);

impl PeriodicNotification {
    fn spawn(
        manager: &ServiceManager,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> PeriodicNotification {
        let is_enabled = manager.0.is_some();
        PeriodicNotification(is_enabled.then(|| tokio::spawn(task).abort_handle()))
    }
}

impl Drop for PeriodicNotification {
    fn drop(&mut self) {
        if let Some(task) = &self.0 {
            task.abort();
        }
    }
}

/// Returns the watchdog timeout, if systemd watches this process.
fn watchdog(microseconds: Option<String>, process: Option<String>) -> Option<Duration> {
    let is_ours = process.is_none_or(|process| process == std::process::id().to_string());
    let limit = Duration::from_micros(microseconds?.parse().ok()?);
    Some(limit).filter(|limit| is_ours && !limit.is_zero())
}

async fn read(node: &node::Handle) -> anyhow::Result<()> {
    let request = RangeRequest {
        key: b"\0".as_slice().into(),
        limit: 1,
        keys_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    let read = node.keys().range(request, &node.root()).await;
    read.map(drop).context("serializable read")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(socket: &UnixDatagram) -> String {
        let mut bytes = [0; 200];
        socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        let count = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..count].to_vec()).unwrap()
    }

    fn manager(name: &str) -> ServiceManager {
        ServiceManager(Some(Arc::new(Connection::new(OsStr::new(name)).unwrap())))
    }

    #[test]
    fn messages_reach_sockets_with_a_path_and_abstract_ones() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        manager(path.to_str().unwrap()).ready("serving");
        assert_eq!(received(&socket), "READY=1\nSTATUS=serving");

        let name = format!("quorate-test-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let socket = UnixDatagram::bind_addr(&address).unwrap();
        manager(&format!("@{name}")).stopping("bye");
        assert_eq!(received(&socket), "STOPPING=1\nSTATUS=bye");
    }

    #[tokio::test]
    async fn a_long_start_is_extended_until_it_ends() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let socket = UnixDatagram::bind(&path).unwrap();
        let extension = manager(path.to_str().unwrap()).extend_start();
        let text = tokio::task::spawn_blocking(move || received(&socket))
            .await
            .unwrap();
        assert_eq!(text, "EXTEND_TIMEOUT_USEC=60000000");
        drop(extension);
    }

    #[test]
    fn only_a_watchdog_for_this_process_counts() {
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(watchdog(text("2000000"), None), Some(Duration::from_secs(2)));
        let own = Some(std::process::id().to_string());
        assert_eq!(watchdog(text("5"), own), Some(Duration::from_micros(5)));
        assert_eq!(watchdog(text("2000000"), text("1")), None);
        assert_eq!(watchdog(text("0"), None), None);
        assert_eq!(watchdog(None, None), None);
    }
}
