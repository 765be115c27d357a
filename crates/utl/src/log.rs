//! Lines on standard error in the console format of etcd's logs.

use ctl::go::json_string;
use jiff::Timestamp;
use std::time::SystemTime;

/// Prints time, level, message and fields, separated by tabs.
pub(crate) fn log(level: &str, message: &str, fields: &[(&str, &str)]) {
    let fields: Vec<String> = fields
        .iter()
        .map(|(name, value)| format!("{}: {}", json_string(name), json_string(value)))
        .collect();
    let fields = match fields.is_empty() {
        true => String::new(),
        false => format!("\t{{{}}}", fields.join(", ")),
    };
    crate::progress::above(|| eprintln!("{}\t{level}\t{message}{fields}", now()));
}

/// Returns the current time as in RFC 3339, in seconds.
fn now() -> String {
    #[expect(clippy::disallowed_methods, reason = "log lines have timestamps")]
    let now = SystemTime::now();
    format!("{:.0}", Timestamp::try_from(now).unwrap_or_default())
}
