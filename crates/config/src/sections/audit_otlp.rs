//! An OpenTelemetry collector as the output of the audit log.

use serde::Deserialize;
use std::io::{self, Write};
use telemetry::otlp::log_messages::LogRecord;
use telemetry::otlp::messages::{AnyValue, Value};
use telemetry::otlp::{LogExporter, text_attribute};

/// Longer texts are cut. Collectors reject requests above 4 MiB by default, so one client could otherwise remove a
/// whole batch from the log.
const BODY_BYTES_MAX: usize = 1 << 20;
const ATTRIBUTE_BYTES_MAX: usize = 1 << 10;

/// Sends each line as a log record. Each write must consist of whole lines.
pub(crate) struct CollectorOutput(LogExporter);

impl CollectorOutput {
    /// Prepares the output. Does not connect yet.
    pub(crate) fn new(options: &telemetry::otlp::Options) -> io::Result<CollectorOutput> {
        LogExporter::new(options, "quorate.audit").map(CollectorOutput)
    }
}

impl Write for CollectorOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = str::from_utf8(bytes).map_err(io::Error::other)?;
        self.0.export(text.lines().map(record).collect())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Fields of a line that are also sent outside of the body.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields<'a> {
    time: &'a str,
    /// Owned, because it can contain escape sequences.
    user: String,
    client: &'a str,
    method: &'a str,
    code: &'a str,
}

fn record(line: &str) -> LogRecord {
    let fields: Fields<'_> = serde_json::from_str(line).unwrap_or_default();
    let time: jiff::Timestamp = fields.time.parse().unwrap_or_default();
    let attributes = [
        ("user", &*fields.user),
        ("client", fields.client),
        ("method", fields.method),
        ("code", fields.code),
    ];
    let attributes = attributes.into_iter().filter(|(_, value)| !value.is_empty());
    LogRecord {
        time_unix_nano: time.as_nanosecond().try_into().unwrap_or_default(),
        body: Some(AnyValue {
            value: Some(Value::Text(cut(line, BODY_BYTES_MAX).to_owned())),
        }),
        attributes: attributes
            .map(|(key, value)| text_attribute(key, cut(value, ATTRIBUTE_BYTES_MAX)))
            .collect(),
    }
}

fn cut(text: &str, bytes_max: usize) -> &str {
    let mut ends = (0..=bytes_max.min(text.len())).rev();
    ends.find_map(|end| text.get(..end)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a client hides its request by making the record too large for the collector.
    #[test]
    fn a_huge_record_is_cut_and_keeps_its_user_and_result() {
        let key = "€".repeat(2 * BODY_BYTES_MAX);
        let line =
            format!(r#"{{"time":"1970-01-01T00:00:01.000002Z","user":"a\"b","key":"{key}","code":"OK"}}"#);
        let record = record(&line);
        assert_eq!(record.time_unix_nano, 1_000_002_000);
        assert_eq!(
            record.attributes,
            [text_attribute("user", "a\"b"), text_attribute("code", "OK")]
        );
        let Some(Value::Text(body)) = record.body.unwrap().value else {
            panic!("the body is a text");
        };
        assert!(line.starts_with(&body));
        assert!((BODY_BYTES_MAX - 2..=BODY_BYTES_MAX).contains(&body.len()));
    }
}
