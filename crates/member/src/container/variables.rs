//! The environment variables that the images and the chart set.

use std::str::FromStr;

/// Set by the chart and the Compose file: convert a store that has another engine than the configured one.
pub(crate) const CONVERT_STORE: &str = "QUORATE_CONVERT_STORE";
/// Set by Bitnami's image to the size of the cluster: wait for that cluster, and never found it.
pub(crate) const AWAITED_VOTERS: &str = "QUORATE_AWAITED_VOTERS";

/// These switches are not settings, because a configuration file would override them, and older images would reject a flag.
pub(crate) fn is_on(variable: &str) -> bool {
    std::env::var(variable).is_ok_and(|text| config::value::boolean(&text) == Some(true))
}

/// Returns the value of a variable, unless it is empty.
pub(crate) fn optional<T: FromStr>(name: &str) -> Result<Option<T>, String> {
    let Some(text) = std::env::var_os(name).filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let value = text.to_str().and_then(|text| text.parse().ok());
    value
        .map(Some)
        .ok_or_else(|| format!("{name} has an invalid value"))
}

pub(crate) fn required<T: FromStr>(name: &str) -> Result<T, String> {
    optional(name)?.ok_or_else(|| format!("{name} is not set; the Helm chart sets it"))
}
