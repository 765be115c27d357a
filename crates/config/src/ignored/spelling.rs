//! Finds the guarded setting that an unknown key or variable was meant to be.

use super::subject;
use crate::flag::{self, FLAGS, Flag};

/// Other names for the TLS settings, from etcd 3.3 and from other servers. With the word `peer`, they mean the second flag.
/// `ETCD_CACERT`, `ETCD_CERT` and `ETCD_KEY` are left out, because scripts keep the files of a client in them.
const TLS_NAMES: &[(&[&str], &str, &str)] = &[
    (
        &[
            "cafile",
            "clientca",
            "clientcafile",
            "trustedca",
            "trustedcacert",
            "trustedcacertfile",
            "clienttrustedcafile",
        ],
        "trusted-ca-file",
        "peer-trusted-ca-file",
    ),
    (
        &[
            "certauth",
            "clientauth",
            "clientcertauth",
            "requireclientcert",
            "verifyclientcert",
            "clientcertrequired",
        ],
        "client-cert-auth",
        "peer-client-cert-auth",
    ),
    (
        &["crl", "crlfile", "clientcrl", "clientcrlfile"],
        "client-crl-file",
        "peer-crl-file",
    ),
    (
        &[
            "allowedcn",
            "certallowedcn",
            "clientallowedcn",
            "clientcertallowedcn",
        ],
        "client-cert-allowed-cn",
        "peer-cert-allowed-cn",
    ),
    (
        &[
            "allowedhostname",
            "certallowedhostname",
            "clientallowedhostname",
            "clientcertallowedhostname",
        ],
        "client-cert-allowed-hostname",
        "peer-cert-allowed-hostname",
    ),
    (&["tlscertfile", "servercertfile"], "cert-file", "peer-cert-file"),
    (&["ciphers", "tlsciphersuites"], "cipher-suites", "cipher-suites"),
    (
        &["mintlsversion", "tlsminimumversion"],
        "tls-min-version",
        "tls-min-version",
    ),
];

/// Returns the flag that these words almost spell, if it is one for a directory, the membership or the backup.
pub(crate) fn resembled(words: &[String]) -> Option<&'static Flag> {
    let words = words.iter().map(String::as_str);
    let given: String = (words.skip_while(|word| ["etcd", "quorate"].contains(word)))
        .map(|word| match word {
            "directory" | "folder" | "path" => "dir",
            "dest" => "destination",
            word => word,
        })
        .collect();
    let typos_of = |flag: &Flag| {
        let name = flag.name.replace('-', "");
        let typos_max = match flag.name {
            // `ETCD_NAMES` and `ETCD_REPLICAS` are variables of scripts.
            "name" | "replica" if given.len() != name.len() => return None,
            // `ETCD_CONF_FILE` is one of Bitnami's.
            "config-file" => 1,
            _ => (name.len() / 4).min(2),
        };
        if given.len().abs_diff(name.len()) > typos_max {
            return None;
        }
        Some(strsim::damerau_levenshtein(&given, &name)).filter(|typos| *typos <= typos_max)
    };
    let near = FLAGS.iter().filter_map(|flag| Some((typos_of(flag)?, flag)));
    let (_, closest) = near.min_by_key(|(typos, _)| *typos)?;
    subject(closest.name).map(|_| closest)
}

/// Returns the flag that a variable with the prefix `ETCD_` or `QUORATE_`, in any case, resembles.
pub(crate) fn resembled_by_variable(variable: &str) -> Option<&'static Flag> {
    let words = Vec::from_iter(words(variable));
    let is_ours = matches!(words.first()?.as_str(), "etcd" | "quorate");
    // Kubernetes adds these for every service, such as one named etcd-discovery.
    let is_service_link = words.iter().any(|word| word == "port" || word == "service");
    if !is_ours || is_service_link {
        return None;
    }
    resembled(&words).or_else(|| resembled_protection(&words[1..]))
}

/// Returns the flag that these words almost spell, if it may ask for a protection.
fn resembled_protection(words: &[String]) -> Option<&'static Flag> {
    let words = words.iter().filter_map(|word| match word.as_str() {
        "enable" | "enabled" => None,
        "authentication" => Some("auth"),
        "certificate" | "certificates" | "certs" | "crt" => Some("cert"),
        // `ETCD_CERT_PATH` and `ETCD_CA_PATH` are the directories of scripts.
        "path" if words.len() > 2 => Some("file"),
        word => Some(word),
    });
    let words = Vec::from_iter(words);
    let is_peer = words.contains(&"peer");
    let whole = words.concat();
    let without_peer: String = words.iter().copied().filter(|word| *word != "peer").collect();
    let typos = |given: &str, name: &str| {
        let name = name.replace(['-', '.'], "");
        // Short names such as `cafile` are one letter away from the variables of scripts.
        let typos_max = (name.len().saturating_sub(3) / 4).min(2);
        if given.len().abs_diff(name.len()) > typos_max {
            return None;
        }
        Some(strsim::damerau_levenshtein(given, &name)).filter(|typos| *typos <= typos_max)
    };
    let own =
        (FLAGS.iter()).flat_map(|flag| [flag.name, flag.key].map(|name| (typos(&whole, name), flag.name)));
    let others = TLS_NAMES.iter().flat_map(|(names, client, peer)| {
        let meant = if is_peer { *peer } else { *client };
        Vec::from_iter(names.iter().map(|name| (typos(&without_peer, name), meant)))
    });
    let near = own.chain(others).filter_map(|(typos, name)| Some((typos?, name)));
    let closest = flag::find(near.min_by_key(|(typos, _)| *typos)?.1)?;
    let may_protect = ["TLS", "Authentication", "Audit"]
        .iter()
        .any(|group| closest.group.starts_with(group))
        || ["cors", "host-whitelist", "listen-client-urls", "discovery-cacert"].contains(&closest.name);
    may_protect.then_some(closest)
}

/// Splits at separators and where a capital follows a small letter, and returns the parts in lower case.
pub(crate) fn words(name: &str) -> impl Iterator<Item = String> {
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let same_word = |a: &u8, b: &u8| !(a.is_ascii_lowercase() && b.is_ascii_uppercase());
    parts
        .flat_map(move |part| part.as_bytes().chunk_by(same_word))
        .map(|word| String::from_utf8_lossy(word).to_ascii_lowercase())
}
