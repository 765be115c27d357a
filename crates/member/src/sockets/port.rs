//! Finds the process that occupies a port, for the error message of a member that cannot start.

use procfs::net::{TcpState, tcp, tcp6};
use procfs::process::{FDTarget, all_processes};

/// Process that occupies a port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Holder {
    pid: i32,
    name: String,
}

impl std::fmt::Display for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} (process {})", self.name, self.pid)
    }
}

/// Returns the process that listens on a local TCP port. `None` if it belongs to another user and this process does not
/// run as root.
pub(crate) fn holder(port: u16) -> Option<Holder> {
    let sockets = [tcp(), tcp6()].into_iter().flatten().flatten();
    let inodes: Vec<u64> = sockets
        .filter(|socket| socket.state == TcpState::Listen && socket.local_address.port() == port)
        .map(|socket| socket.inode)
        .collect();
    let process = all_processes().ok()?.flatten().find(|process| {
        let mut files = process.fd().into_iter().flatten().flatten();
        files.any(|file| matches!(file.target, FDTarget::Socket(inode) if inodes.contains(&inode)))
    })?;
    Some(Holder {
        pid: process.pid,
        name: process.stat().ok()?.comm,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn holder_finds_the_listening_process() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert_eq!(
            holder(port).map(|holder| holder.pid),
            Some(std::process::id().cast_signed())
        );
        drop(listener);
        assert_eq!(holder(port), None);
    }
}
