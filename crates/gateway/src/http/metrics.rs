//! Metrics endpoints for Prometheus and expvar.

use super::content_encoding::encode_page;
use super::message;
use crate::call::response_body::ResponseBody;
use crate::shared::Shared;
use http::{HeaderMap, Response, StatusCode};
use prometheus::TextEncoder;

/// Flags whose values contain a password.
const SECRET_FLAGS: [&str; 4] = [
    "discovery-user",
    "discovery-password",
    "discovery-token",
    "initial-cluster-token",
];

/// Returns all metrics of the registry.
pub(super) fn scrape(shared: &Shared, request: &HeaderMap) -> Response<ResponseBody> {
    let scrape = shared.metrics.scrape();
    let encoded = TextEncoder::new().encode_to_string(&shared.registry.gather());
    match encoded {
        Ok(text) => {
            scrape.done("200");
            let (body, headers) = encode_page(request, text);
            let mut response =
                message::body(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", body);
            response.headers_mut().extend(headers);
            response
        }
        Err(error) => {
            scrape.done("500");
            message::text(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
        }
    }
}

/// Returns the expvar variables. Of Go's standard ones, only the command line has an equivalent here.
pub(super) fn debug_vars() -> Response<ResponseBody> {
    let arguments = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    let vars = serde_json::json!({ "cmdline": without_secrets(arguments), "memstats": {} });
    message::body(
        StatusCode::OK,
        "application/json; charset=utf-8",
        vars.to_string(),
    )
}

/// Replaces the values of [`SECRET_FLAGS`], because this endpoint needs no login.
fn without_secrets(arguments: impl Iterator<Item = String>) -> Vec<String> {
    const REDACTED: &str = "(redacted)";
    let mut is_secret_value = false;
    let redact = |argument: String| {
        let (name, has_value) = match argument.split_once('=') {
            Some((name, _)) => (name, true),
            None => (&argument[..], false),
        };
        let is_secret = name.starts_with('-') && SECRET_FLAGS.contains(&name.trim_start_matches('-'));
        if std::mem::replace(&mut is_secret_value, is_secret && !has_value) {
            return REDACTED.to_owned();
        }
        match is_secret && has_value {
            true => format!("{name}={REDACTED}"),
            false => argument,
        }
    };
    arguments.map(redact).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_on_the_command_line_are_redacted() {
        let line = "quorate --name a --discovery-user=ada:hunter2 -discovery-password hunter2 --pre-vote";
        let shown = without_secrets(line.split(' ').map(str::to_owned)).join(" ");
        let expected =
            "quorate --name a --discovery-user=(redacted) -discovery-password (redacted) --pre-vote";
        assert_eq!(shown, expected);
    }
}
