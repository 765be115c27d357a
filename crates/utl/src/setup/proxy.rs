//! The gRPC proxy that runs next to an application. It notices a dead member on behalf of libraries that can't.
//!
//! It presents the application's certificate to the cluster, and therefore admits only clients with that name.

use super::authority::{self, Files};
use super::environment::ENVIRONMENT;
use super::folder::{CLIENTS, Folder};
use super::installer;
use super::revocations::LIST;
use crate::Result;
use ctl::Failure;
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

pub(super) const SCRIPT: &str = "proxy.sh";
/// Follows the port that a proxy has by default.
const FIRST_PORT: u16 = 23791;
const ADDRESS: &str = "address=";

/// The ports of a setup's proxies. They differ, so that any applications can share a machine.
#[derive(Default)]
pub(super) struct Ports(BTreeSet<u16>);

impl Ports {
    pub(super) fn load(folder: &Folder) -> Result<Ports> {
        let names = folder.names(CLIENTS)?;
        let addresses = names.iter().filter_map(|name| address(folder, name).ok());
        Ok(Ports(addresses.map(|address| address.port()).collect()))
    }

    fn take(&mut self) -> Result<u16> {
        let free = (FIRST_PORT..=u16::MAX).find(|port| self.0.insert(*port));
        free.ok_or_else(|| Failure::error("no port is left for another proxy"))
    }
}

/// Returns the name of the proxy's certificate and key, without the extension.
pub(super) fn stem(client: &str) -> String {
    format!("{client}-proxy")
}

/// Returns the address in a client's script, which the operator may have changed.
pub(super) fn address(folder: &Folder, client: &str) -> Result<SocketAddr> {
    let script = folder.read(CLIENTS, client, SCRIPT)?;
    let address = script.lines().find_map(|line| line.strip_prefix(ADDRESS));
    address
        .and_then(|address| address.trim().parse().ok())
        .ok_or_else(|| {
            Failure::error(format!(
                "{} needs a line such as {ADDRESS}127.0.0.1:{FIRST_PORT}",
                folder.path(CLIENTS, client).join(SCRIPT).display()
            ))
        })
}

/// Returns the files of a new proxy.
pub(super) fn create(client: &str, ports: &mut Ports, now_secs: i64) -> Result<Files> {
    let mut files = authority::proxy(&stem(client), now_secs)?;
    files.push(script(client, ports)?);
    Ok(files)
}

/// The condition of a proxy's certificate and key.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Condition {
    Absent,
    Usable,
    /// The installer refuses them.
    Unusable,
}

impl Condition {
    /// Fails for a file that can't be read, because it may be intact.
    pub(super) fn check(folder: &Folder, client: &str, now_secs: i64) -> Result<Condition> {
        let stem = stem(client);
        let read =
            |end: &str| folder.read_optional(&folder.path(CLIENTS, client).join(format!("{stem}.{end}")));
        if let (None, None) = (read("pem")?, read("key")?) {
            return Ok(Condition::Absent);
        }
        let checked = installer::check_pairs(folder, CLIENTS, client, &[&stem], now_secs);
        Ok(checked.map_or(Condition::Unusable, |()| Condition::Usable))
    }
}

/// Returns the files that a renewal adds to a client's folder. A running application keeps trusting the certificate that it
/// has read, so the caller keeps a usable one unless it has leaked.
pub(super) fn renew(
    folder: &Folder,
    client: &str,
    ports: &mut Ports,
    keeps_certificate: bool,
    now_secs: i64,
) -> Result<Files> {
    let mut files = Files::new();
    if !keeps_certificate {
        files.extend(authority::proxy(&stem(client), now_secs)?);
    }
    if !folder.has(CLIENTS, client, SCRIPT) {
        files.push(script(client, ports)?);
    }
    Ok(files)
}

fn script(client: &str, ports: &mut Ports) -> Result<(String, String)> {
    let (address, stem) = (
        SocketAddr::from((Ipv4Addr::LOCALHOST, ports.take()?)),
        stem(client),
    );
    let text = format!(
        r#"# Runs a proxy that keeps the leases and watches of {client} when a member fails. Start it with: sh {SCRIPT}
# The application connects to this address with {client}.pem and {client}.key, and trusts {stem}.pem.
{ADDRESS}{address}
set -e
folder=$(cd -- "$(dirname -- "$0")" >/dev/null && pwd)
. "$folder/{ENVIRONMENT}"
exec quorate grpc-proxy start --listen-addr "$address" --advertise-client-url "https://$address" \
    --cert-file "$folder/{stem}.pem" --key-file "$folder/{stem}.key" \
    --trusted-ca-file "$ETCDCTL_CACERT" --client-crl-file "$folder/{LIST}" \
    --endpoints "$ETCDCTL_ENDPOINTS" --endpoints-auto-sync-interval 1m \
    --dial-keepalive-time 10s --dial-keepalive-timeout 10s \
    --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" "$@"
"#
    );
    Ok((SCRIPT.to_owned(), text))
}
