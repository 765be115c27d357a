//! Options from etcdctl's environment variables.

use crate::{Error, Result};
use rpc_client::{Options, Tls};

pub(crate) fn options(variable: impl Fn(&str) -> Option<String>) -> Result<Options> {
    let read = |name: &str| variable(name).filter(|value| !value.is_empty());
    let mut options = Options::default();
    if let Some(endpoints) = read("ETCDCTL_ENDPOINTS") {
        let endpoints = endpoints
            .split(',')
            .map(str::trim)
            .filter(|endpoint| !endpoint.is_empty());
        options.endpoints = endpoints.map(str::to_owned).collect();
    }
    if let Some(user) = read("ETCDCTL_USER") {
        options.credentials = Some(match (read("ETCDCTL_PASSWORD"), user.split_once(':')) {
            (Some(password), _) => (user, password),
            (None, Some((name, password))) => (name.to_owned(), password.to_owned()),
            (None, None) => {
                return Err(Error::invalid(
                    "ETCDCTL_PASSWORD",
                    "it is missing, although a user is set",
                ));
            }
        });
    }
    let identity = match (read("ETCDCTL_CERT"), read("ETCDCTL_KEY")) {
        (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
        (None, None) => None,
        _ => {
            return Err(Error::invalid(
                "ETCDCTL_CERT",
                "it must be set together with ETCDCTL_KEY",
            ));
        }
    };
    let trusted_ca = read("ETCDCTL_CACERT").map(Into::into);
    if identity.is_some() || trusted_ca.is_some() {
        options.tls = Some(Tls {
            trusted_ca,
            identity,
            ..Tls::default()
        });
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(variables: &[(&str, &str)]) -> Result<Options> {
        options(|name| {
            Some(
                variables
                    .iter()
                    .find(|(set, _)| name == format!("ETCDCTL_{set}"))?
                    .1
                    .to_owned(),
            )
        })
    }

    #[test]
    fn variables_are_read_as_by_etcdctl() {
        let options = of(&[
            ("ENDPOINTS", "a:1, b:2,"),
            ("USER", "shop:x:y"),
            ("CACERT", "ca.pem"),
        ])
        .unwrap();
        assert_eq!(options.endpoints, ["a:1", "b:2"]);
        assert_eq!(options.credentials, Some(("shop".into(), "x:y".into())));
        assert_eq!(options.tls.unwrap().trusted_ca, Some("ca.pem".into()));
        let options = of(&[("USER", "a:b"), ("PASSWORD", "c"), ("CERT", "")]).unwrap();
        assert_eq!(options.credentials, Some(("a:b".into(), "c".into())));
        assert!(options.tls.is_none());
        assert!(of(&[("USER", "shop")]).is_err() && of(&[("KEY", "shop.key")]).is_err());
    }
}
