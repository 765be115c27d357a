//! Checks whether a new replica could add itself to the cluster of `--initial-cluster`.

use super::Report;
use crate::cluster::preflight::{self, Finding, Preflight};
use crate::cluster::replica;
use crate::sockets::listeners;
use anyhow::{Context, anyhow};
use config::Config;
use model::pb::etcdserverpb::AuthRoleListRequest;
use peer::Connector;
use rpc_client::Client;
use state_machine::membership::InitialCluster;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn check(config: &Config, report: &mut Report) -> anyhow::Result<()> {
    if config.security.peer.auto {
        report.line(
            "note",
            "the cluster was not asked, because --peer-auto-tls would write certificates",
        );
        return Ok(());
    }
    let connector = listeners::connector(config)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    for url in InitialCluster::parse(&config.initial_cluster)?
        .members
        .values()
        .flatten()
    {
        let error = match runtime.block_on(preflight::run(config, url, &*connector)) {
            Ok(preflight) => return runtime.block_on(show(config, preflight, report)),
            Err(error) => error,
        };
        match runtime.block_on(connect(&*connector, url)) {
            Err(cause) if net::tls::is_certificate_error(&cause) => return Err(error).context("peer TLS"),
            // In TLS 1.3, a server rejects a certificate after the client has connected.
            Ok(()) => report.warn(format!(
                "{error}; the port is open, so check the scheme and --peer-cert-file"
            )),
            // The voters may start later.
            Err(_) => report.line(
                "note",
                &format!("cannot compare the settings with the cluster: {error}"),
            ),
        }
    }
    Ok(())
}

/// Opens a connection, because the error of a request has only the text of the cause.
async fn connect(connector: &dyn Connector, url: &str) -> std::io::Result<()> {
    let url = url.parse().map_err(std::io::Error::other)?;
    tokio::time::timeout(CONNECT_TIMEOUT, connector.connect(url))
        .await?
        .map(drop)
}

async fn show(config: &Config, preflight: Preflight, report: &mut Report) -> anyhow::Result<()> {
    for finding in preflight.findings {
        match finding {
            Finding::Fits(text) => report.ok(text),
            Finding::Note(text) => report.line("note", text),
            Finding::Warning(text) => report.warn(text),
            Finding::Obstacle(text) => _ = report.require::<()>(Err(anyhow!(text))),
        }
    }
    if !preflight.is_awaited {
        // Only root may list the roles, and add a member.
        let listed = async {
            Client::connect(preflight.voters)
                .await?
                .role_list(AuthRoleListRequest {})
                .await
        };
        listed.await.map_err(|error| {
            anyhow!(
                "this replica cannot add itself: {error}; {}",
                replica::by_hand(config)
            )
        })?;
        report.ok("certificates and permission to add this replica");
    }
    Ok(())
}
