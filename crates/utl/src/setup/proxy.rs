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

/// Returns whether a client has a proxy whose certificate or key the installer refuses.
pub(super) fn is_unusable(folder: &Folder, client: &str, now_secs: i64) -> bool {
    folder.has(CLIENTS, client, SCRIPT)
        && installer::check_pairs(folder, CLIENTS, client, &[&stem(client)], now_secs).is_err()
}

/// Returns whether each file is missing or provably the setup's. One that seems damaged may be the operator's, in another format.
fn is_replaceable(folder: &Folder, client: &str) -> bool {
    let stem = stem(client);
    let (certificate, key) = (format!("{stem}.pem"), format!("{stem}.key"));
    let lacks = |file: &str| !folder.has(CLIENTS, client, file);
    let Ok(found) = folder.certificate(CLIENTS, client, &stem) else {
        return lacks(&certificate) && lacks(&key);
    };
    let is_matching =
        |text: String| authority::public_key(text.as_bytes()).as_ref() == Some(found.public_key());
    authority::is_generated_proxy(&found)
        && (lacks(&key) || folder.read(CLIENTS, client, &key).is_ok_and(is_matching))
}

/// Returns the files that a renewal adds to a client's folder, and a warning that may be empty. A running application keeps
/// trusting the certificate that it has read, so a usable one is replaced only after a leak.
pub(super) fn renew(
    folder: &Folder,
    client: &str,
    ports: &mut Ports,
    has_leaked: bool,
    now_secs: i64,
) -> Result<(Files, String)> {
    let (stem, has_proxy) = (stem(client), folder.has(CLIENTS, client, SCRIPT));
    let is_usable = installer::check_pairs(folder, CLIENTS, client, &[&stem], now_secs).is_ok();
    let (mut files, warning) = if is_usable && !has_leaked {
        (Files::new(), String::new())
    } else if !is_replaceable(folder, client) {
        let warning = format!(
            "\nWarning: {stem}.pem and {stem}.key are NOT replaced, because they may be your own. Replace \
             them yourself, or move both away and run `setup renew {client}`.\n"
        );
        (Files::new(), warning)
    } else if has_proxy && !has_leaked {
        let warning = format!(
            "\nWarning: the proxy of {client} has a new certificate, because its old one was unusable. Once the new one is \
             installed, {client} can't reconnect until you restart it.\n"
        );
        (authority::proxy(&stem, now_secs)?, warning)
    } else {
        (authority::proxy(&stem, now_secs)?, String::new())
    };
    if !has_proxy {
        files.push(script(client, ports)?);
    }
    Ok((files, warning))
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
