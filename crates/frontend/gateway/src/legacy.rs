//! Released items that members no longer use.

/// Does nothing. Each member now records its own events, so a program that passes its log messages here still gets them.
pub fn record_log_message(_message: &str, _fields: &[(&str, String)]) {}
