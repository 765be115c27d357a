//! `console`: serves the web console on the loopback interface, and sends its requests to the cluster as this client.
//!
//! Members do not accept client certificates as logins for JSON, because a browser sends them for any page. This server
//! translates JSON to gRPC instead. It holds the user's credentials, so [`guard`] admits only the user's own browser.

mod calls;
mod guard;
mod json;
mod plain;
mod routes;
mod watch;

pub(crate) use plain::Plain;

use crate::command::args::none;
use crate::command::console;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Summary;
use clap::Args;
use guard::Guard;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use routes::Server;
use rpc_client::pb::etcdserverpb::StatusRequest;
use rpc_client::pb::quorate::console::v1::OverviewRequest;
use std::io::Write;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "console",
    args: &[],
    examples: &[
        ("Open the console in a browser", "quoratectl console --open"),
        (
            "Serve the console for a TLS cluster and print its URL",
            "quoratectl --endpoints=https://10.0.0.1:2379 --cacert=ca.pem --cert=me.pem --key=me.key console",
        ),
    ],
}];

/// Pause after a failed `accept`, for example without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Port on 127.0.0.1, 0 to pick a free port
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Open the console in a browser
    #[arg(long)]
    open: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    none(&flags.args, "console command accepts no arguments")?;
    let client = context.status_client().await?;
    // Wrong credentials and wrong ports get their explanation here, and not in the browser.
    let request = OverviewRequest {
        local: true,
        ..Default::default()
    };
    let has_service = match client.overview(request).await {
        Ok(_) => true,
        Err(error) if error.is_unimplemented() => {
            client.status(StatusRequest {}).await?;
            print_error!(
                "The cluster does not have Quorate's console service: load, events and sizes are missing."
            );
            false
        }
        Err(error) => return Err(console::failure(error)),
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, flags.port)).await;
    let listener = listener.map_err(|error| {
        let port = flags.port;
        Failure::io(format!(
            "cannot listen on 127.0.0.1:{port}: {error}\nChoose another --port."
        ))
    })?;
    let guard = Guard::new(rand::random());
    let address = listener.local_addr().map_err(Failure::io)?;
    let url = format!("http://{address}/{}/console/", guard.secret());
    let plain = Plain::new(client.clone(), context.options());
    let server = Arc::new(Server::new(
        client,
        plain,
        has_service,
        guard,
        user(context).as_deref(),
    )?);
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::io)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::io)?;
    context.summarize(Summary::new(format!("{url}\n"), serde_json::json!({"url": url})))?;
    print_error!(
        "This address has your permissions in the cluster: do not share it. Ctrl-C ends the console."
    );
    let _redirect = flags.open.then(|| open(&url)).and_then(|opened| {
        let report = |error: &std::io::Error| {
            print_error!("Cannot start a browser: {error}. Open the address yourself.")
        };
        opened.inspect_err(report).ok()
    });
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
        };
        let Ok((stream, _)) = accepted else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let server = Arc::clone(&server);
        let service = service_fn(move |request| Arc::clone(&server).handle(request));
        // With a timer, a connection that sends no request is closed. An error concerns only its connection.
        let mut builder = http1::Builder::new();
        let connection = builder
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(stream), service);
        tokio::spawn(connection.with_upgrades());
    }
}

/// Returns the user that the cluster takes this client for. A token or password has priority over the certificate.
fn user(context: &Context) -> Option<String> {
    let options = context.options();
    if context.user().is_some() || options.token.is_some() {
        return context.user().map(str::to_owned);
    }
    let (certificate, _) = options.tls?.identity?;
    net::tls::Certificate::load(&certificate).ok()?.common_name
}

/// Starts the browser with a private file that leads to the address. Other users can read the arguments of a process.
fn open(url: &str) -> std::io::Result<NamedTempFile> {
    let mut file = NamedTempFile::with_suffix(".html")?;
    write!(
        file,
        "<!doctype html><meta http-equiv=\"refresh\" content=\"0;url={url}\"><a href=\"{url}\">Console</a>"
    )?;
    let default = if cfg!(target_os = "macos") {
        "open"
    } else {
        "xdg-open"
    };
    let browser = std::env::var_os("BROWSER").unwrap_or_else(|| default.into());
    let mut command = tokio::process::Command::new(browser);
    command
        .arg(file.path())
        .stdin(Stdio::null())
        .stdout(Stdio::null());
    command.spawn()?;
    Ok(file)
}
