//! Log output in etcd's format: one JSON object per line with level, ts, caller and msg, followed by the fields.

mod file;
mod queue;
pub mod rotation;

pub use file::LogFile;
pub use queue::dropped_lines;

use crate::logging::queue::Queue;
use crate::logging::rotation::Rotation;
use jiff::Timestamp;
use std::fmt::Write as _;
use std::io::Write;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use support::SettingsError;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// Longest wait of [`flush`] for an output that is stuck.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Fields can quote a client, and one line must not fill the queue. This leaves room for a backtrace.
const FIELD_BYTES_MAX: usize = 16 << 10;

/// The queues of the installed subscriber.
static QUEUES: OnceLock<Vec<Arc<Queue>>> = OnceLock::new();

/// Log settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Options {
    /// Minimum level.
    pub level: LevelFilter,
    /// JSON instead of tab-separated columns.
    pub json: bool,
    /// Outputs. Each one receives all lines.
    pub outputs: Vec<Output>,
    /// Rotation of the log file, if enabled.
    pub rotation: Option<Rotation>,
}

/// Destination of log lines.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
    /// A file, appended to.
    File(String),
}

impl Options {
    /// Reads the values of `--log-level`, `--log-format` and `--log-outputs`.
    pub fn new(level: &str, format: &str, outputs: Vec<String>) -> Result<Options, SettingsError> {
        let level = match level {
            "debug" => LevelFilter::DEBUG,
            "info" => LevelFilter::INFO,
            "warn" => LevelFilter::WARN,
            _ => LevelFilter::ERROR,
        };
        if outputs.len() > 1 && outputs.iter().any(|output| output == "default") {
            return Err(SettingsError(
                r#"multi logoutput for "default" is not supported yet"#.into(),
            ));
        }
        let outputs = outputs
            .into_iter()
            // The journal captures a service's standard error.
            .map(|output| match output.as_str() {
                "default" | "stderr" | "systemd/journal" => Output::Stderr,
                "stdout" => Output::Stdout,
                _ => Output::File(output),
            })
            .collect();
        Ok(Options {
            level,
            json: format == "json",
            outputs,
            rotation: None,
        })
    }

    /// Enables rotation (`--enable-log-rotation`), which requires a single log file.
    pub fn rotated(mut self, json: &str) -> Result<Options, SettingsError> {
        let files = self
            .outputs
            .iter()
            .filter(|output| matches!(output, Output::File(_)));
        let files = files.count();
        if files > 1 || (files == 0 && self.outputs.len() == 1) {
            return Err(SettingsError(
                "--log-outputs requires a single file path when --log-rotate-config-json is defined"
                    .to_owned(),
            ));
        }
        self.rotation = Some(Rotation::parse(json)?);
        Ok(self)
    }
}

/// Installs the global log subscriber. Must be called once. Lines are written by other threads, so call [`flush`]
/// before the process ends.
pub fn init(options: &Options) -> Result<(), SettingsError> {
    let failed = |error: &dyn std::error::Error| SettingsError(format!("cannot set up logging: {error}"));
    let json = options.json;
    let mut queues = Vec::new();
    for output in &options.outputs {
        let output = open(output, options.rotation.as_ref())?;
        queues
            .push(Queue::start(output, move |lines| gap_line(json, lines)).map_err(|error| failed(&error))?);
    }
    let layer = LogLayer {
        json,
        queues: queues.clone(),
    };
    let subscriber = tracing_subscriber::registry().with(layer.with_filter(options.level));
    tracing::subscriber::set_global_default(subscriber).map_err(|error| failed(&error))?;
    QUEUES.get_or_init(|| queues);
    Ok(())
}

/// Waits until the lines that were logged so far are written, or for two seconds at each output that is stuck.
pub fn flush() {
    for queue in QUEUES.get().into_iter().flatten() {
        queue.flush(FLUSH_TIMEOUT);
    }
}

fn gap_line(json: bool, lines: u64) -> String {
    let fields = Fields {
        message: "log lines were dropped, because this output did not take them".to_owned(),
        values: vec![("lines", lines.to_string())],
    };
    format_line(json, &Level::WARN, &caller(file!(), line!()), &fields)
}

fn format_line(json: bool, severity: &Level, caller: &str, fields: &Fields) -> String {
    match json {
        true => json_line(level(severity), caller, fields),
        false => console_line(level(severity), caller, fields),
    }
}

fn open(output: &Output, rotation: Option<&Rotation>) -> Result<Box<dyn Write + Send>, SettingsError> {
    let path = match output {
        Output::Stderr => return Ok(Box::new(std::io::stderr())),
        Output::Stdout => return Ok(Box::new(std::io::stdout())),
        Output::File(path) => path,
    };
    let unusable = |error| SettingsError(format!("cannot open log output {path:?}: {error}"));
    let file = LogFile::open(path, rotation.cloned());
    Ok(Box::new(file.map_err(unusable)?))
}

struct LogLayer {
    json: bool,
    queues: Vec<Arc<Queue>>,
}

impl<S: Subscriber> Layer<S> for LogLayer {
    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let metadata = event.metadata();
        let caller = caller(
            metadata.file().unwrap_or_default(),
            metadata.line().unwrap_or_default(),
        );
        let line = format_line(self.json, metadata.level(), &caller, &fields);
        for queue in &self.queues {
            queue.push(line.clone());
        }
    }
}

#[derive(Default)]
struct Fields {
    message: String,
    /// Names and JSON-encoded values.
    values: Vec<(&'static str, String)>,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let text = format!("{value:?}");
        match field.name() {
            "message" => self.message = text,
            name => self.values.push((name, quote(&text))),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.message = value.to_owned(),
            name => self.values.push((name, quote(value))),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.values.push((field.name(), value.to_string()));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.values.push((field.name(), value.to_string()));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.values.push((field.name(), value.to_string()));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.values
            .push((field.name(), serde_json::json!(value).to_string()));
    }
}

fn quote(text: &str) -> String {
    let json = serde_json::Value::from(support::quoting::shorten(text, FIELD_BYTES_MAX)).to_string();
    support::quoting::escape_json(&json).into_owned()
}

fn level(level: &Level) -> &'static str {
    match *level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        _ => "debug",
    }
}

/// Formats a source location as zap does: last directory, file and line.
fn caller(file: &str, line: u32) -> String {
    let mut parts = file.rsplit('/').filter(|part| *part != "src");
    let name = parts.next().unwrap_or_default();
    match parts.next() {
        Some(dir) => format!("{dir}/{name}:{line}"),
        None => format!("{name}:{line}"),
    }
}

fn json_line(level: &str, caller: &str, fields: &Fields) -> String {
    let mut line = format!(
        r#"{{"level":"{level}","ts":"{}","caller":{},"msg":{}"#,
        timestamp(),
        quote(caller),
        quote(&fields.message)
    );
    for (name, value) in &fields.values {
        let _ = write!(line, ",{}:{value}", quote(name));
    }
    line.push_str("}\n");
    line
}

fn console_line(level: &str, caller: &str, fields: &Fields) -> String {
    let mut line = format!("{}\t{level}\t{caller}\t{}", timestamp(), fields.message);
    if !fields.values.is_empty() {
        let values: Vec<_> = fields
            .values
            .iter()
            .map(|(name, value)| format!("{}: {value}", quote(name)))
            .collect();
        let _ = write!(line, "\t{{{}}}", values.join(", "));
    }
    line.push('\n');
    line
}

fn timestamp() -> String {
    #[expect(clippy::disallowed_methods, reason = "a log line says when it was written")]
    let now = SystemTime::now();
    format_utc(Timestamp::try_from(now).unwrap_or_default())
}

/// Formats a time as zap does, in UTC: `2006-01-02T15:04:05.999999Z`.
fn format_utc(time: Timestamp) -> String {
    format!("{time:.6}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_bounded_and_cannot_control_a_terminal() {
        assert_eq!(quote("é\u{9b}\u{202e}"), r#""é\u009b\u202e""#);
        let long = quote(&format!("{}: the cause", "x".repeat(1 << 20)));
        assert!(long.len() < 17_000 && long.ends_with("x: the cause\""));
    }

    #[test]
    fn lines_are_json_objects_in_etcds_format() {
        let fields = Fields {
            message: "say \"hi\"\n".into(),
            values: vec![("revision", "7".into())],
        };
        let line = json_line("info", "server/run.rs:1", &fields);
        assert!(line.starts_with(r#"{"level":"info","ts":"20"#) && line.ends_with("}\n"));
        let value: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!(
            (value["msg"].as_str(), value["revision"].as_i64()),
            (Some("say \"hi\"\n"), Some(7))
        );
    }

    #[test]
    fn timestamps_always_have_six_decimals() {
        let format = |seconds, nanos| format_utc(Timestamp::new(seconds, nanos).unwrap());
        assert_eq!(format(0, 0), "1970-01-01T00:00:00.000000Z");
        assert_eq!(format(951_782_400, 5_000), "2000-02-29T00:00:00.000005Z");
        assert_eq!(format(1_795_305_599, 999_999_999), "2026-11-21T23:59:59.999999Z");
    }

    #[test]
    fn caller_is_formatted_as_crate_and_file() {
        assert_eq!(caller("crates/server/src/run.rs", 3), "server/run.rs:3");
    }
}
