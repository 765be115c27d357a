//! Finds the guarded setting that an unknown key or variable was meant to be.

use super::subject;
use crate::flag::{FLAGS, Flag};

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

/// Returns the guarded flag that a variable with the prefix `ETCD_` or `QUORATE_`, in any case, resembles.
pub(crate) fn resembled_by_variable(variable: &str) -> Option<&'static Flag> {
    let words = Vec::from_iter(words(variable));
    let is_ours = matches!(words.first()?.as_str(), "etcd" | "quorate");
    // Kubernetes adds these for every service, such as one named etcd-discovery.
    let is_service_link = words.iter().any(|word| word == "port" || word == "service");
    if !is_ours || is_service_link {
        return None;
    }
    resembled(&words)
}

/// Splits at separators and where a capital follows a small letter, and returns the parts in lower case.
pub(crate) fn words(name: &str) -> impl Iterator<Item = String> {
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let same_word = |a: &u8, b: &u8| !(a.is_ascii_lowercase() && b.is_ascii_uppercase());
    parts
        .flat_map(move |part| part.as_bytes().chunk_by(same_word))
        .map(|word| String::from_utf8_lossy(word).to_ascii_lowercase())
}
