//! Go's text formats, which are part of etcdctl's output.

mod duration;
mod json;
mod number;
mod quote;
mod size;
mod table;

pub use duration::parse_duration;
pub use json::{Array, Object, json_bytes, json_string};
pub(crate) use number::{parse_bool, parse_integer};
pub use quote::{quote, scan_quoted, unquote};
pub use size::bytes;
pub use support::go_duration::format as format_duration;
pub use table::table;

/// Returns an error of the operating system as Go writes it: without its number, and beginning in lower case.
pub fn io_error(error: &std::io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_lowercase().chain(chars).collect(),
        None => String::new(),
    }
}
