//! Commands from a program that runs under `quorate dev`, such as `quorate dev kill leader`.
//!
//! They arrive through an abstract Unix socket, which leaves no file behind and has no path that could be too long. Such
//! a socket has no permissions either, so both sides ask the kernel for the other's user before they read or write.
//!
//! A request is a command and its argument. The response is [`DONE`] or [`FAILED`], the standard output and the standard
//! error. Zero bytes separate the parts, and the end of the stream ends the message.

use crate::action::{self, Action};
use crate::cluster::Cluster;
use crate::output::{print_error, print_line};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;

/// Environment variable with the name of the socket.
pub(crate) const SOCKET: &str = "QUORATE_DEV_SOCKET";

const DONE: &str = "done";
const FAILED: &str = "failed";
const REQUEST_BYTES_MAX: u64 = 1024;
/// Pause after a failed `accept`, which would fail again at once without file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves commands until the current runtime ends. Returns the name of the socket.
pub(crate) fn serve(cluster: Arc<Cluster>) -> io::Result<String> {
    let name = format!("quorate-dev-{:032x}", rand::random::<u128>());
    let listener = net::UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
    listener.set_nonblocking(true)?;
    let listener = UnixListener::from_std(listener)?;
    // An action waits for its result, which another one would undo.
    let turn = Arc::new(Mutex::new(()));
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) if is_own_user(&stream) => {
                    tokio::spawn(respond(stream, cluster.clone(), turn.clone()));
                }
                Ok(_) => {}
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            }
        }
    });
    Ok(name)
}

async fn respond(mut stream: UnixStream, cluster: Arc<Cluster>, turn: Arc<Mutex<()>>) -> io::Result<()> {
    let mut request = String::new();
    (&mut stream)
        .take(REQUEST_BYTES_MAX)
        .read_to_string(&mut request)
        .await?;
    let (command, member) = request.split_once('\0').unwrap_or((&request, ""));
    let response = match Action::named(command) {
        Some(action) => {
            let _turn = turn.lock().await;
            let report = action.run(&cluster, member).await;
            report.map(|report| (report.member, report.text))
        }
        None if command == "status" => Ok((action::status(&cluster).await, String::new())),
        None => Err(format!("there is no command {command:?}")),
    };
    let response = match response {
        Ok((output, remark)) => format!("{DONE}\0{output}\0{remark}"),
        Err(error) => format!("{FAILED}\0\0{error}"),
    };
    stream.write_all(response.as_bytes()).await
}

/// Sends a command to the cluster under which this process runs, and prints the result.
pub(crate) fn send(command: &str, member: &str) -> Result<(), String> {
    let name = std::env::var(SOCKET).map_err(|_| {
        format!("{SOCKET} is not set; this command is for a program that runs under `quorate dev -- PROGRAM`")
    })?;
    let mut stream = SocketAddr::from_abstract_name(name)
        .and_then(|address| net::UnixStream::connect_addr(&address))
        .map_err(|error| format!("cannot reach the cluster in {SOCKET}, which may have stopped: {error}"))?;
    if !is_own_user(&stream) {
        return Err("the cluster belongs to another user".to_owned());
    }
    let response = write!(stream, "{command}\0{member}")
        .and_then(|()| stream.shutdown(std::net::Shutdown::Write))
        .and_then(|()| io::read_to_string(stream))
        .map_err(|error| format!("lost the connection to the cluster: {error}"))?;
    match response.splitn(3, '\0').collect::<Vec<_>>()[..] {
        [DONE, output, remark] => {
            if !remark.is_empty() {
                print_error!("{remark}");
            }
            print_line!("{output}");
            Ok(())
        }
        [FAILED, _, error] => Err(error.to_owned()),
        _ => Err("the cluster has stopped".to_owned()),
    }
}

fn is_own_user(stream: impl AsFd) -> bool {
    rustix::net::sockopt::socket_peercred(stream).is_ok_and(|peer| peer.uid == rustix::process::geteuid())
}
