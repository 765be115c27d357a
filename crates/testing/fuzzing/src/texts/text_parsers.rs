//! Short texts from users and other members: addresses, versions, lists of members, lines of a transaction.

use config::address::Address;
use ctl::{go, txn};

/// Parses a text. The first byte selects the parser.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, body)) = data.split_first() else {
        return false;
    };
    let Ok(text) = std::str::from_utf8(body) else {
        return false;
    };
    match kind % 16 {
        0 => state_machine::membership::InitialCluster::parse(text).is_ok(),
        1 => normalized_url(text),
        2 => version(text),
        3 => Address::parse(text)
            .is_ok_and(|address| !address.bind_target().is_empty() && !address.socket().is_empty()),
        4 => Address::parse_list(text).is_ok(),
        5 => rpc_client::Endpoint::parse(text).is_ok(),
        6 => txn::parse_compare(text).is_ok(),
        7 => txn::parse_op(text).is_ok(),
        8 => quoted(text),
        9 => duration(text),
        10 => ctl::grammar::parse_int(text).is_ok(),
        11 => config::feature::Features::parse(text).is_ok(),
        12 => telemetry::logging::rotation::Rotation::parse(text).is_ok(),
        13 => config::value::duration(text).is_some() | config::value::boolean(text).is_some(),
        14 => go::json_string(text).starts_with('"'),
        _ => protocol(text),
    }
}

/// Parses TLS settings: lowest version, highest version, cipher suites.
fn protocol(text: &str) -> bool {
    let mut lines = text.split('\n');
    let mut line = || lines.next().unwrap_or_default();
    net::tls::Protocol::new(line(), line(), &config::value::list(line())).is_ok()
}

/// Checks that normalizing a URL again does not change it.
fn normalized_url(text: &str) -> bool {
    let Ok(normalized_url) = state_machine::membership::check_url(text) else {
        return false;
    };
    let again = state_machine::membership::check_url(&normalized_url);
    assert_eq!(again.as_deref(), Ok(&normalized_url[..]), "of {text:?}");
    true
}

fn version(text: &str) -> bool {
    let Ok(version) = text.parse::<state_machine::membership::Version>() else {
        return false;
    };
    assert_eq!(version.to_string().parse().ok(), Some(version), "of {text:?}");
    true
}

fn quoted(text: &str) -> bool {
    let quoted = go::quote(text.as_bytes());
    assert_eq!(go::unquote(&quoted).as_deref(), Some(text.as_bytes()));
    go::unquote(text).is_some()
}

/// Checks that a formatted duration is parsed as the same one.
fn duration(text: &str) -> bool {
    let Ok(duration) = go::parse_duration(text) else {
        return false;
    };
    let again = go::parse_duration(&go::format_duration(duration));
    assert_eq!(again, Ok(duration), "of {text:?}");
    true
}
