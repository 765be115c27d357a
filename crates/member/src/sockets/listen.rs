//! Sockets that the member listens on.

use crate::sockets::port;
use anyhow::{Context, bail};
use config::address::Address;
use gateway::Accept;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::os::unix::fs::FileTypeExt;
use tokio::net::{TcpListener, UnixListener};
use tracing::warn;

/// Options for binding.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Let several processes bind one port.
    pub(crate) reuse_port: bool,
}

const BACKLOG: i32 = 1024;

/// Binds the address of a URL. The error names the URL and what to do.
pub(crate) fn bind(address: &Address, options: Options) -> anyhow::Result<Accept> {
    if address.is_unix() {
        return Ok(Accept::Unix(bind_unix(address)?));
    }
    let target = resolve(address)?;
    match bind_tcp(target, options) {
        Ok(listener) => Ok(Accept::Tcp(listener)),
        Err(error) => {
            let reason = match error.kind() {
                ErrorKind::AddrInUse => occupied(address.port),
                ErrorKind::AddrNotAvailable => foreign(target.ip()),
                ErrorKind::PermissionDenied => {
                    format!("only root may use port {}; choose one above 1023", address.port)
                }
                _ => error.to_string(),
            };
            bail!("cannot listen on {address}: {reason}")
        }
    }
}

/// Binds `HOST:PORT` as Go does. An empty host, `0.0.0.0` and `[::]` all mean every address, with IPv4 and IPv6.
pub fn bind_host_port(address: &str) -> std::io::Result<TcpListener> {
    let host = if address.starts_with(':') { "0.0.0.0" } else { "" };
    bind_tcp(
        lookup(&format!("{host}{address}"))?,
        Options { reuse_port: false },
    )
}

/// Returns the address that a TCP URL binds.
pub(crate) fn resolve(address: &Address) -> anyhow::Result<SocketAddr> {
    lookup(&address.socket()).with_context(|| format!("cannot resolve {address}"))
}

fn lookup(address: &str) -> std::io::Result<SocketAddr> {
    // `localhost` resolves to ::1 first on some machines, but clients of `localhost` try 127.0.0.1 as well.
    let found = address.to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6);
    let mut found = found.ok_or(ErrorKind::AddrNotAvailable)?;
    found.set_ip(found.ip().to_canonical());
    Ok(found)
}

/// Checks that this machine has the address of a URL. Neither listens nor uses the URL's port.
pub(crate) fn check_local(address: &Address) -> anyhow::Result<()> {
    let mut target = resolve(address)?;
    target.set_port(0);
    let bind = || Socket::new(Domain::for_address(target), Type::STREAM, None)?.bind(&target.into());
    if !target.ip().is_unspecified() && bind().is_err() {
        bail!("cannot listen on {address}: {}", foreign(target.ip()));
    }
    Ok(())
}

fn foreign(address: IpAddr) -> String {
    format!("{address} is not an address of this machine; `ip address` lists them")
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
    if !target.ip().is_unspecified() {
        return bind_socket(target, options);
    }
    let port = target.port();
    match bind_socket((Ipv6Addr::UNSPECIFIED, port).into(), options) {
        Err(error) if target.is_ipv4() || error.kind() != ErrorKind::AddrInUse => {
            // The kernel may have no IPv6, or another socket may have the port on an IPv6 address.
            let listener = bind_socket((Ipv4Addr::UNSPECIFIED, port).into(), options)?;
            warn!(port, %error, "cannot listen on all IPv6 addresses; listening on those of IPv4");
            Ok(listener)
        }
        bound => bound,
    }
}

fn bind_socket(target: SocketAddr, options: Options) -> std::io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(target), Type::STREAM, Some(Protocol::TCP))?;
    if target.is_ipv6() {
        // The default depends on net.ipv6.bindv6only.
        socket.set_only_v6(false)?;
    }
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
