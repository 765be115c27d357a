//! The output of `--debug`.

use crate::cli::{Global, variable};
use crate::go;

/// Prints the global flags as environment variables.
pub fn show_flags(global: &Global) {
    let mut flags = vec![
        ("endpoints", format!("[{}]", global.endpoints.join(","))),
        ("write-out", global.write_out.clone()),
        ("hex", global.hex.to_string()),
        ("dial-timeout", go::format_duration(global.dial_timeout)),
        ("command-timeout", go::format_duration(global.command_timeout)),
        ("keepalive-time", go::format_duration(global.keepalive_time)),
        ("keepalive-timeout", go::format_duration(global.keepalive_timeout)),
        ("max-request-bytes", global.max_request_bytes.to_string()),
        ("max-recv-bytes", global.max_recv_bytes.to_string()),
        ("insecure-transport", global.insecure_transport.to_string()),
        ("insecure-discovery", global.insecure_discovery.to_string()),
        (
            "insecure-skip-tls-verify",
            global.insecure_skip_tls_verify.to_string(),
        ),
        ("cert", global.cert.clone()),
        ("key", global.key.clone()),
        ("cacert", global.cacert.clone()),
        ("auth-jwt-token", global.auth_jwt_token.clone()),
        ("user", global.user.clone()),
        ("password", global.password.clone()),
        ("discovery-srv", global.discovery_srv.clone()),
        ("discovery-srv-name", global.discovery_srv_name.clone()),
        ("debug", global.debug.to_string()),
    ];
    flags.sort();
    for (flag, value) in flags {
        eprintln!("{}={value}", variable(flag));
    }
}
