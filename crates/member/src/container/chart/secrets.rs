//! The hook that runs before an install or an upgrade. It generates the Secrets that are missing, and stops an upgrade that
//! would lock out clients or members.
//!
//! Templates cannot do this. Tools such as Argo CD render them without access to the cluster, so every release looks new, and
//! each rendering would have other random values. The Secrets belong to no manifest, so no upgrade or rollback changes them.

use super::kubernetes::Api;
use super::rules::start::FOUNDER;
use crate::container::variables::{is_on, optional, required};
use rand::distr::{Alphanumeric, SampleString};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::SystemTime;
use tracing::info;
use tracing::subscriber::{NoSubscriber, with_default};

const PASSWORD_LEN: usize = 32;
/// Nothing renews the certificate, and its expiry would stop the cluster.
const CERTIFICATE_YEARS: u32 = 100;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Secret {
    Password,
    PeerCertificate,
}

/// An error makes Helm or Argo CD abort the change.
pub(super) async fn run() -> Result<(), String> {
    let api = Api::from_environment()?;
    let name: String = required("SET_NAME")?;
    let set = api
        .get("apis/apps/v1", "statefulsets", &name)
        .await?
        .unwrap_or_default();
    // `kubectl apply` changes the StatefulSet without waiting for hooks, but a rollout replaces this pod last.
    let pod = api
        .get("api/v1", "pods", &format!("{name}-{FOUNDER}"))
        .await?
        .unwrap_or_default();
    if is_on("REFUSE_OPEN_RELEASE") && (is_open(&set["spec"]["template"]["spec"]) || is_open(&pod["spec"])) {
        return Err("this release lets anyone read and write without a password. Set auth.enabled=true to close it, \
                    after which its clients must log in, or auth.allowAnonymous=true if it is meant to be open"
            .into());
    }
    if is_on("REFUSE_PASSWORD_RELEASE")
        && member(&set["spec"]["template"]["spec"]).is_some_and(|member| has_variable(member, "AUTH", "true"))
    {
        return Err("this release has a password, which its pods would lose. Set auth.enabled=true to keep it, or run \
                    `quoratectl auth disable` and set auth.enabled=false"
            .into());
    }
    let mut missing = Vec::new();
    for (secret, variable) in [
        (Secret::Password, "PASSWORD_SECRET"),
        (Secret::PeerCertificate, "PEER_SECRET"),
    ] {
        let Some(name) = optional::<String>(variable)? else {
            continue;
        };
        if api.get("api/v1", "secrets", &name).await?.is_some() {
            continue;
        }
        if secret.is_in_use(&pod) {
            return Err(format!(
                "the Secret {name} does not exist, and a generated one would not match the running members. Create it \
                 with their current values, or name their Secret in {}.existingSecret",
                secret.values_key()
            ));
        }
        missing.push((secret, name, required::<String>(&format!("{variable}_MANIFEST"))?));
    }
    for (secret, name, manifest) in missing {
        // JSON is YAML too.
        if api
            .create_secret(format!("{manifest}\nstringData: {}\n", secret.generate()?))
            .await?
        {
            info!("created the Secret {name}");
        }
    }
    Ok(())
}

/// Returns the member's container in the spec of a pod. A service mesh may have added others.
fn member(spec: &Value) -> Option<&Value> {
    items(&spec["containers"]).find(|container| container["name"] == "quorate")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn has_variable(container: &Value, name: &str, value: &str) -> bool {
    items(&container["env"]).any(|variable| variable["name"] == name && variable["value"] == value)
}

fn has_flag(container: &Value, flag: &str) -> bool {
    items(&container["args"]).any(|argument| argument == flag)
}

/// Returns whether the spec of a pod asks for neither a password nor a certificate.
fn is_open(spec: &Value) -> bool {
    member(spec).is_some_and(|member| {
        !has_variable(member, "AUTH", "true") && !has_flag(member, "--client-cert-auth")
    })
}

impl Secret {
    fn values_key(self) -> &'static str {
        match self {
            Secret::Password => "auth",
            Secret::PeerCertificate => "tls.peer",
        }
    }

    /// Returns whether a pod has started with such a Secret. One that waits for it is pending.
    fn is_in_use(self, pod: &Value) -> bool {
        pod["status"]["phase"] == "Running"
            && member(&pod["spec"]).is_some_and(|member| match self {
                Secret::Password => has_variable(member, "AUTH", "true"),
                Secret::PeerCertificate => has_variable(member, "PEER_SCHEME", "https"),
            })
    }

    fn generate(self) -> Result<Value, String> {
        match self {
            Secret::Password => {
                let key: String = required("PASSWORD_KEY")?;
                Ok(json!({ key: Alphanumeric.sample_string(&mut rand::rng(), PASSWORD_LEN) }))
            }
            Secret::PeerCertificate => peer_certificate(
                &required::<PathBuf>("POD_DIR")?,
                &required::<String>("PEER_DOMAIN")?,
            )
            .map_err(|error| format!("cannot generate the peer certificate: {error}")),
        }
    }
}

/// All members share one certificate, which is its own CA. So no other certificate is trusted.
#[expect(
    clippy::disallowed_methods,
    reason = "a certificate says from when on it is valid"
)]
fn peer_certificate(dir: &std::path::Path, domain: &str) -> Result<Value, Box<dyn std::error::Error>> {
    let hosts = [format!("*.{domain}")];
    // Its log is about `--auto-tls`.
    let options = with_default(NoSubscriber::new(), || {
        net::tls::self_signed(dir, &hosts, CERTIFICATE_YEARS, SystemTime::now())
    })?;
    let files = options.certificate.ok_or("it has no files")?;
    let (certificate, key) = (
        std::fs::read_to_string(files.certificate)?,
        std::fs::read_to_string(files.key)?,
    );
    Ok(json!({ "ca.crt": certificate, "tls.crt": certificate, "tls.key": key }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(phase: &str, auth: &str, scheme: &str, flag: &str) -> Value {
        let env = json!([{"name": "AUTH", "value": auth}, {"name": "PEER_SCHEME", "value": scheme}]);
        let containers = json!([{"name": "sidecar"}, {"name": "quorate", "env": env, "args": [flag]}]);
        json!({"status": {"phase": phase}, "spec": {"containers": containers}})
    }

    /// Fault: an upgrade cuts off the clients of an open release unasked, or is refused for a closed or a new one.
    #[test]
    fn a_release_is_open_without_a_password_and_without_client_certificates() {
        assert!(is_open(
            &pod("Running", "false", "https", "--peer-client-cert-auth")["spec"]
        ));
        assert!(!is_open(
            &pod("Running", "false", "http", "--client-cert-auth")["spec"]
        ));
        assert!(!is_open(&pod("Running", "true", "http", "")["spec"]));
        assert!(!is_open(&Value::Null));
    }

    /// Fault: a running cluster gets another password or CA, or a new pod waits forever for its Secret.
    #[test]
    fn only_a_pod_that_has_started_with_a_secret_prevents_a_new_one() {
        let in_use = |pod| [Secret::Password, Secret::PeerCertificate].map(|secret| secret.is_in_use(&pod));
        assert_eq!(in_use(pod("Running", "true", "http", "")), [true, false]);
        assert_eq!(in_use(pod("Running", "false", "https", "")), [false, true]);
        assert_eq!(in_use(pod("Pending", "true", "https", "")), [false, false]);
        assert_eq!(in_use(Value::Null), [false, false]);
    }
}
