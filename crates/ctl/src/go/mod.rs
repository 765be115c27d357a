//! Go's text formats, which are part of etcdctl's output.

mod duration;
mod json;
mod number;
mod quote;
mod size;
mod table;

pub use duration::parse_duration;
pub use json::json_string;
pub(crate) use json::{Array, Object, json_bytes};
pub(crate) use number::{parse_bool, parse_integer};
pub(crate) use quote::scan_quoted;
pub use quote::{quote, unquote};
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
