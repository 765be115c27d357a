//! The `OTEL_*` variables that etcd's exporter reads. As there, the member's own settings take precedence.

use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue};

/// Time limit for a request, as in OpenTelemetry's SDKs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Kind of data that an exporter sends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// Spans.
    Traces,
    /// Log records.
    Logs,
}

/// Settings from the environment. Has no `Debug`, because headers contain secrets.
#[derive(Clone)]
pub struct Environment {
    pub(crate) attributes: BTreeMap<String, String>,
    pub(crate) headers: Vec<(AsciiMetadataKey, AsciiMetadataValue)>,
    pub(crate) timeout: Duration,
    /// `None` for a connection without TLS.
    pub(crate) tls: Option<net::tls::Options>,
    pub(crate) batch_max: Option<usize>,
    pub(crate) interval: Option<Duration>,
    ignored: Vec<String>,
}

/// The variables that have not been used yet.
struct Variables {
    values: BTreeMap<String, String>,
    signal: &'static str,
}

impl Environment {
    /// Reads the variables of this process.
    pub fn of_process(signal: Signal) -> Environment {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        Environment::new(
            signal,
            std::env::vars_os().map(|(name, value)| (text(name), text(value))),
        )
    }

    /// Reads the given variables. As the specification requires, an invalid one is ignored.
    pub fn new(signal: Signal, variables: impl IntoIterator<Item = (String, String)>) -> Environment {
        let (signal, other) = match signal {
            Signal::Traces => ("TRACES", "_LOGS_"),
            Signal::Logs => ("LOGS", "_TRACES_"),
        };
        let variables = variables
            .into_iter()
            .map(|(name, value)| (name, value.trim().to_owned()));
        let is_set = |(name, value): &(String, String)| {
            name.starts_with("OTEL_") && !name.contains(other) && !value.is_empty()
        };
        let mut variables = Variables {
            values: variables.filter(is_set).collect(),
            signal,
        };
        let path = |value: &str| Some(PathBuf::from(value));
        let milliseconds = |value: &str| value.parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        let trusted_ca = variables.exporter("CERTIFICATE", path);
        let pair = variables
            .exporter("CLIENT_CERTIFICATE", path)
            .zip(variables.exporter("CLIENT_KEY", path));
        let client_certificate = pair.map(|(certificate, key)| net::tls::KeyPairPaths { certificate, key });
        let has_tls = trusted_ca.is_some() || client_certificate.is_some();
        variables.exporter("PROTOCOL", |value| (value == "grpc").then_some(()));
        Environment {
            attributes: variables
                .take("OTEL_RESOURCE_ATTRIBUTES", pairs)
                .unwrap_or_default(),
            headers: variables.exporter("HEADERS", headers).unwrap_or_default(),
            timeout: variables
                .exporter("TIMEOUT", milliseconds)
                .unwrap_or(REQUEST_TIMEOUT),
            tls: has_tls.then(|| net::tls::Options {
                trusted_ca,
                client_certificate,
                ..net::tls::Options::default()
            }),
            batch_max: variables.take("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", |value| {
                value.parse().ok().filter(|spans| *spans > 0)
            }),
            interval: variables.take("OTEL_BSP_SCHEDULE_DELAY", milliseconds),
            ignored: variables.values.into_keys().collect(),
        }
    }

    /// Returns an attribute of `OTEL_RESOURCE_ATTRIBUTES`.
    pub fn attribute(&self, key: &str) -> Option<&str> {
        self.attributes.get(key).map(String::as_str)
    }

    /// Returns the names of the variables that are invalid or have no effect.
    pub fn ignored(&self) -> &[String] {
        &self.ignored
    }
}

impl Variables {
    /// Parses a variable. An invalid one stays unused.
    fn take<T>(&mut self, name: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let value = parse(self.values.get(name)?)?;
        self.values.remove(name);
        Some(value)
    }

    /// Parses a variable of the exporter. The one for the signal replaces the general one.
    fn exporter<T>(&mut self, name: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let general = self.take(&format!("OTEL_EXPORTER_OTLP_{name}"), &parse);
        let own = format!("OTEL_EXPORTER_OTLP_{}_{name}", self.signal);
        self.take(&own, &parse).or(general)
    }
}

/// Parses `key=value,key=value`, with percent-encoded values.
fn pairs(text: &str) -> Option<BTreeMap<String, String>> {
    let pairs = text.split(',').filter(|pair| !pair.trim().is_empty());
    let pairs = pairs.map(|pair| {
        let (key, value) = pair.split_once('=')?;
        let value = percent_decode_str(value.trim()).decode_utf8_lossy();
        Some((key.trim().to_owned(), value.into_owned())).filter(|(key, _)| !key.is_empty())
    });
    pairs.collect()
}

fn headers(text: &str) -> Option<Vec<(AsciiMetadataKey, AsciiMetadataValue)>> {
    let header = |(key, value): (String, String)| Some((key.parse().ok()?, value.parse().ok()?));
    pairs(text)?.into_iter().map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Environment {
        let owned = variables
            .iter()
            .map(|(name, value)| (format!("OTEL_{name}"), (*value).to_owned()));
        Environment::new(Signal::Traces, owned)
    }

    #[test]
    fn variables_of_the_signal_replace_general_ones() {
        let environment = read(&[
            ("RESOURCE_ATTRIBUTES", "site = north%2C7 , rack=a=b,"),
            ("EXPORTER_OTLP_HEADERS", "general=1"),
            ("EXPORTER_OTLP_TRACES_HEADERS", "Authorization=Bearer%20x"),
            ("EXPORTER_OTLP_TIMEOUT", "1500"),
            ("EXPORTER_OTLP_LOGS_TIMEOUT", "1"),
            ("EXPORTER_OTLP_CERTIFICATE", ""),
        ]);
        assert_eq!(
            ["site", "rack"].map(|key| environment.attribute(key)),
            [Some("north,7"), Some("a=b")]
        );
        let [(key, value)] = &environment.headers[..] else {
            panic!("one header");
        };
        assert_eq!(
            (key.as_str(), value.to_str().unwrap()),
            ("authorization", "Bearer x")
        );
        assert_eq!(environment.timeout, Duration::from_millis(1500));
        assert!(environment.tls.is_none() && environment.ignored().is_empty());
    }

    #[test]
    fn invalid_and_unsupported_variables_are_reported() {
        let variables = [
            ("EXPORTER_OTLP_HEADERS", "a b=1"),
            ("EXPORTER_OTLP_PROTOCOL", "http/json"),
            ("EXPORTER_OTLP_TIMEOUT", "10s"),
            ("RESOURCE_ATTRIBUTES", "site"),
            ("SERVICE_NAME", "kv"),
        ];
        let environment = read(&variables);
        assert_eq!(
            environment.ignored(),
            variables.map(|(name, _)| format!("OTEL_{name}"))
        );
        assert_eq!(environment.timeout, REQUEST_TIMEOUT);
    }
}
