//! Sockets that the member listens on.

use crate::port;
use anyhow::{Context, bail};
use config::address::Address;
use gateway::Accept;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::io::ErrorKind;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::unix::fs::FileTypeExt;
use tokio::net::{TcpListener, UnixListener};

/// Options for binding.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Let several processes bind one port.
    pub reuse_port: bool,
}

const BACKLOG: i32 = 1024;

/// Binds the address of a URL. The error names the URL and what to do.
pub fn bind(address: &Address, options: Options) -> anyhow::Result<Accept> {
    if address.is_unix() {
        return Ok(Accept::Unix(bind_unix(address)?));
    }
    let target = address.socket();
    let found = target
        .to_socket_addrs()
        .with_context(|| format!("cannot resolve {address}"))?;
    // `localhost` resolves to ::1 first on some machines, but clients of `localhost` try 127.0.0.1 as well.
    let Some(target) = found.min_by_key(|address| address.is_ipv6()) else {
        bail!("{address} has no IP address");
    };
    match bind_tcp(target, options) {
        Ok(listener) => Ok(Accept::Tcp(listener)),
        Err(error) => {
            let reason = match error.kind() {
                ErrorKind::AddrInUse => occupied(address.port),
                ErrorKind::AddrNotAvailable => {
                    format!(
                        "{} is not an address of this machine; `ip address` lists them",
                        target.ip()
                    )
                }
                ErrorKind::PermissionDenied => {
                    format!("only root may use port {}; choose one above 1023", address.port)
                }
                _ => error.to_string(),
            };
            bail!("cannot listen on {address}: {reason}")
        }
    }
}

/// Describes the process that occupies the port, or how to find it.
fn occupied(port: u16) -> String {
    match port::holder(port) {
        Some(holder) => {
            format!("the port is in use by {holder}; stop that process, or choose another port")
        }
        None => format!(
            "the port is in use by another process, which `sudo ss -ltnp 'sport = :{port}'` shows; stop it, or choose \
             another port"
        ),
    }
}

fn bind_tcp(target: SocketAddr, options: Options) -> std::io::Result<TcpListener> {
    let domain = if target.is_ipv4() {
        Domain::IPV4
    } else {
        Domain::IPV6
    };
    let socket = Socket::new(domain, Type::STREAM, Some(Protocol::TCP))?;
    // Without this option, a restart fails for a minute, while old connections linger on the port.
    socket.set_reuse_address(true)?;
    if options.reuse_port {
        socket.set_reuse_port(true)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&SockAddr::from(target))?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

fn bind_unix(address: &Address) -> anyhow::Result<UnixListener> {
    let path = address.unix_path();
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        bail!(
            "cannot listen on {address}: the socket is in use by another process; stop it, or choose another path"
        );
    }
    if std::fs::symlink_metadata(path).is_ok_and(|found| !found.file_type().is_socket()) {
        bail!("cannot listen on {address}: {path} exists and is not a socket; choose another path");
    }
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(error).with_context(|| format!("cannot remove the old socket {path}"));
        }
        _ => {}
    }
    UnixListener::bind(path).with_context(|| format!("cannot listen on {address}"))
}
