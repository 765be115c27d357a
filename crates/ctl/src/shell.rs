//! Commands that users can paste into a shell.

use crate::global_flags::{Global, variable};
use crate::grammar::ctl_name;

/// Quotes an argument if it needs that.
pub(crate) fn quote(bytes: &[u8]) -> String {
    let is_safe = |c: char| c.is_alphanumeric() || "/._-:,@+".contains(c);
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && text.chars().all(is_safe) => text.to_owned(),
        Ok(text) if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', "'\\''")),
        _ => format!("$'{}'", bytes.escape_ascii()),
    }
}

/// Returns this program with the flags that select the same cluster and user, but without passwords and tokens.
pub(crate) fn program(global: &Global) -> String {
    let user = match global.user.split_once(':') {
        Some((user, _)) if global.password.is_empty() => user,
        _ => &global.user,
    };
    let (endpoints, insecure_transport, skips_verification) = (
        global.endpoints.join(","),
        global.insecure_transport.to_string(),
        global.insecure_skip_tls_verify.to_string(),
    );
    let flags = [
        ("endpoints", endpoints.as_str()),
        ("discovery-srv", &global.discovery_srv),
        ("discovery-srv-name", &global.discovery_srv_name),
        ("insecure-transport", &insecure_transport),
        ("insecure-skip-tls-verify", &skips_verification),
        ("cacert", &global.cacert),
        ("cert", &global.cert),
        ("key", &global.key),
        ("user", user),
    ];
    with_flags(flags.into_iter().filter(|(flag, _)| global.is_given(flag)))
}

/// Returns `quoratectl` with those of the flags that the environment does not set.
pub fn with_flags<'a>(flags: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut line = ctl_name();
    for (flag, value) in flags {
        // A flag would conflict with its variable.
        if std::env::var_os(variable(flag)).is_none_or(|value| value.is_empty()) {
            line += &format!(" --{flag}={}", quote(value.as_bytes()));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    #[test]
    fn arguments_stay_one_literal_word() {
        assert_eq!(super::quote(b"app/a-1"), "app/a-1");
        assert_eq!(super::quote(b"it's $HOME"), r"'it'\''s $HOME'");
        assert_eq!(super::quote(b"\xff'\n"), r"$'\xff\'\n'");
    }
}
