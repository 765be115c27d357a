//! The TLS flags of the proxy are in force, or it doesn't start.

use super::flags::Values;
use net::tls::{AllowedNames, Certificate};
use std::time::Duration;
use support::{Unsafe, UnsafeAllow};

const NAME_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the common name in `--cert`.
pub(super) fn user(values: &Values) -> Result<Option<String>, String> {
    let Some(path) = config::value::path(&values.cert) else {
        return Ok(None);
    };
    let name = Certificate::load(&path).map_err(super::text)?.common_name;
    Ok(name.filter(|name| !name.is_empty()))
}

/// Returns an error once `--cert` names another user. New connections to the members use the new file, so the clients
/// that were admitted for the old name would get the permissions of the new one.
pub(super) async fn change_of_user(values: &Values, first: Option<String>) -> String {
    // A file that cannot be read is not used either.
    while user(values).ok().is_none_or(|user| user == first) {
        tokio::time::sleep(NAME_CHECK_INTERVAL).await;
    }
    format!(
        "the common name in {} has changed; start the proxy again to serve the clients with the new name",
        values.cert
    )
}

/// Returns the clients that may connect. Members take the common name of the proxy's certificate for the user of every
/// request without a token, so only those who could log in as that user themselves get its permissions.
pub(super) fn allowed_clients(values: &Values, user: Option<String>) -> Result<AllowedNames, String> {
    match user {
        None => Ok(AllowedNames::Any),
        // The beginning is etcd's.
        Some(name) if values.trusted_ca_file.is_empty() => Err(format!(
            "cert has non empty Common Name ({name}): {}; every client would act as that user. Set --trusted-ca-file to \
             admit only clients whose certificate has the same name, or use a certificate without one",
            values.cert
        )),
        Some(name) => {
            tracing::info!(user = name, "admitting only clients with the name in --cert");
            Ok(AllowedNames::CommonNames(vec![name]))
        }
    }
}

/// Removes the endpoints that lack the TLS that the flags ask for. Fails if none is left, or if clients are not checked.
pub(super) fn enforce(
    values: &Values,
    cluster: &mut rpc_client::Options,
    allowed: &UnsafeAllow,
) -> Result<(), String> {
    if allowed.allows(Unsafe::PlainListener) {
        return Ok(());
    }
    let way_out = format!("{}={}", UnsafeAllow::VARIABLE, Unsafe::PlainListener.name());
    if !values.client_crl_file.is_empty() && values.trusted_ca_file.is_empty() {
        return Err(format!(
            "--client-crl-file would have no effect, because clients need no certificate; set --trusted-ca-file, or \
             remove the flag. To start anyway, set {way_out}"
        ));
    }
    // The passwords and tokens of all clients take this way.
    let (plain, secure): (Vec<_>, Vec<_>) =
        (cluster.endpoints.iter().cloned()).partition(|endpoint| cluster.lacks_tls(endpoint));
    if secure.is_empty() {
        return Err(format!(
            "the passwords of clients would be sent to {} in plain text, although TLS to the cluster is configured; use \
             https in --endpoints, or remove --cacert, --cert and --insecure-skip-tls-verify. To start anyway, set {way_out}",
            plain.join(", ")
        ));
    }
    if !plain.is_empty() {
        tracing::warn!(endpoints = ?plain, "not using endpoints without TLS");
    }
    cluster.endpoints = secure;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn endpoints(line: &str, allowed: &str) -> Result<Vec<String>, String> {
        let args = format!("start {line}");
        let values = super::super::flags::parse(args.split_whitespace().map(str::to_owned))?.unwrap();
        let mut cluster = super::super::cluster(&values).await?;
        enforce(&values, &mut cluster, &allowed.parse()?).map(|()| cluster.endpoints)
    }

    /// Fault: the proxy starts, and ignores a CA or a revocation list.
    #[tokio::test]
    async fn a_tls_flag_without_effect_stops_the_proxy() {
        for (line, cause) in [
            ("--cacert=ca --endpoints=http://a:1", "in plain text"),
            ("--auto-tls --client-crl-file=crl", "set --trusted-ca-file"),
        ] {
            assert!(endpoints(line, "").await.unwrap_err().contains(cause), "{line}");
            assert!(endpoints(line, "plain-listener").await.is_ok(), "{line}");
        }
        let mixed = "--endpoints=http://a:1,https://a:2,a:3";
        assert_eq!(endpoints(mixed, "").await.unwrap().len(), 3);
        let secure = endpoints(&format!("{mixed} --cacert=ca"), "").await;
        assert_eq!(secure.unwrap(), ["https://a:2", "a:3"]);
    }
}
