//! Flags of `quorate grpc-proxy start`. Names and defaults are etcd's (etcd server/etcdmain/grpc_proxy.go).

use config::flag::Kind::{Bool, Duration, List, Signed, Text, Unsigned, Word};
use config::flag::{Flag, Support};
use config::suggest;
use config::value;
use std::collections::HashMap;
use std::fmt::Write;

macro_rules! flags {
    ($($group:literal {
        $($name:literal $kind:expr, $value:literal, $default:literal => $support:ident, $help:literal;)*
    })*) => {
        /// All flags, group by group, in the order in which help prints them.
        pub const FLAGS: &[Flag] = &[
            $($(Flag {
                name: $name,
                group: $group,
                kind: $kind,
                value: $value,
                default: $default,
                key: "",
                support: Support::$support,
                help: $help,
            },)*)*
        ];
    };
}

flags! {
    "Addresses" {
        "endpoints" List, "URLS", "127.0.0.1:2379" => Full, "Client URLs of the members";
        "listen-addr" Text, "HOST:PORT", "127.0.0.1:23790" => Full, "Address to listen on";
        "metrics-addr" Text, "URL", "" => Full, "Also serve metrics and health there";
        "endpoints-auto-sync-interval" Duration, "TIME", "0s" => Full, "Update --endpoints from the member list; 0s for never";
        "discovery-srv" Text, "DOMAIN", "" => Full, "Find the members in DNS SRV records of this domain instead";
        "discovery-srv-name" Text, "TEXT", "" => Full, "Suffix of the service: _etcd-client-TEXT._tcp";
        "insecure-discovery" Bool, "", "false" => Full, "Accept found members without TLS or with an unknown certificate";
    }
    "Keys" {
        "namespace" Text, "PREFIX", "" => Full, "Prefix for all keys of the clients";
    }
    "Member list that clients see" {
        "advertise-client-url" Text, "ADDRESS", "127.0.0.1:23790" => Full, "Address of this proxy; empty to show the members of the cluster";
        "resolver-prefix" Text, "PREFIX", "" => Full, "Show all proxies that register under this prefix";
        "resolver-ttl" Signed, "SECONDS", "0" => Full, "Time until a stopped proxy disappears";
    }
    "TLS to the cluster" {
        "cacert" Text, "FILE", "" => Full, "CA certificates that must have signed those of the members";
        "cert" Text, "FILE", "" => Full, "Certificate of this proxy, without a common name";
        "key" Text, "FILE", "" => Full, "Its private key";
        "insecure-skip-tls-verify" Bool, "", "false" => Full, "Accept any certificate of a member; only for tests";
    }
    "TLS for clients" {
        "cert-file" Text, "FILE", "" => Full, "Certificate";
        "key-file" Text, "FILE", "" => Full, "Its private key";
        "trusted-ca-file" Text, "FILE", "" => Full, "Require client certificates that these CA certificates signed";
        "client-crl-file" Text, "FILE", "" => Full, "Revoked client certificates";
        "auto-tls" Bool, "", "false" => Full, "Generate a certificate";
        "self-signed-cert-validity" Unsigned, "YEARS", "1" => Full, "Validity of a generated certificate";
        "data-dir" Text, "DIR", "default.proxy" => Full, "Directory for a generated certificate";
        "tls-min-version" Word(&["TLS1.2", "TLS1.3", ""]), "VERSION", "TLS1.2" => Full, "Oldest TLS version";
        "tls-max-version" Word(&["TLS1.2", "TLS1.3", ""]), "VERSION", "" => Full, "Newest TLS version [TLS1.3]";
        "listen-cipher-suites" List, "NAMES", "" => Full, "Cipher suites of TLS 1.2 [all secure ones]";
    }
    "Limits and pings" {
        "max-send-bytes" Signed, "BYTES", "1572864" => Full, "Largest request to the cluster";
        "max-recv-bytes" Signed, "BYTES", "2147483647" => Full, "Largest response of the cluster to requests for keys";
        "max-concurrent-streams" Unsigned, "N", "4294967295" => Full, "Concurrent calls of one connection";
        "client-memory-bytes" Unsigned, "BYTES", "0" => Full, "Memory for requests, responses and watches; 0 for a quarter of all";
        "dial-keepalive-time" Duration, "TIME", "0s" => Full, "Idle time before a ping to the cluster; 0s for none";
        "dial-keepalive-timeout" Duration, "TIME", "20s" => Full, "Time for its response";
        "permit-without-stream" Bool, "", "false" => Full, "Also ping while there are no calls";
        "grpc-keepalive-interval" Duration, "TIME", "2h0m0s" => Full, "Idle time before a ping to a client; 0s for none";
        "grpc-keepalive-timeout" Duration, "TIME", "20s" => Full, "Time for its response";
    }
    "Other" {
        "debug" Bool, "", "false" => Full, "Log more";
        "experimental-enable-grpc-logging" Bool, "", "false" => Full, "Log every call";
        "experimental-serializable-ordering" Bool, "", "false" => Full, "Never read an older revision than before; turns the cache off";
    }
    "Accepted for etcd's sake, without effect" {
        "enable-pprof" Bool, "", "false" => NoEffect, "";
        "grpc-keepalive-min-time" Duration, "TIME", "5s" => NoEffect, "";
    }
    "Not available in Quorate: an error unless left empty" {
        "experimental-leasing-prefix" Text, "PREFIX", "" => Missing, "";
    }
}

/// Values of the flags on the command line.
#[derive(Debug, Default)]
pub struct Values(HashMap<&'static str, String>);

/// Parses the arguments; returns `None` if help is requested. The word `start` may have any position, as with cobra.
pub fn parse(args: impl IntoIterator<Item = String>) -> Result<Option<Values>, String> {
    let mut values = HashMap::new();
    let mut words = Vec::new();
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let Some(given) = arg.strip_prefix("--") else {
            match arg.as_str() {
                "-h" => return Ok(None),
                _ if arg.starts_with('-') => return Err(format!("unknown shorthand flag: {arg}")),
                _ => words.push(arg),
            }
            continue;
        };
        let (name, inline) = match given.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (given, None),
        };
        if name == "help" {
            return Ok(None);
        }
        let Some(flag) = FLAGS.iter().find(|flag| flag.name == name) else {
            let hint = suggest::closest(name, FLAGS.iter().map(|flag| flag.name));
            let hint = hint.map(|meant| format!("; did you mean --{meant}?"));
            return Err(format!("unknown flag: --{name}{}", hint.unwrap_or_default()));
        };
        let value = match inline {
            None if flag.kind == Bool => Some("true".to_owned()),
            None => args.next(),
            inline => inline,
        };
        let value = value.ok_or_else(|| format!("flag needs an argument: --{name}"))?;
        value::check(flag, &value)
            .map_err(|reason| format!("invalid argument {value:?} for \"--{name}\" flag: {reason}"))?;
        if flag.support == Support::Missing && !value.is_empty() {
            return Err(format!("--{name} is not available in Quorate; remove it"));
        }
        values.insert(flag.name, value);
    }
    match &words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["start"] => Ok(Some(Values(values))),
        [] => Ok(None),
        [other, ..] => Err(format!("unknown command {other:?} for \"quorate grpc-proxy\"")),
    }
}

impl Values {
    /// Returns the value of a flag, or its default.
    pub fn text(&self, name: &str) -> &str {
        let default = || {
            FLAGS
                .iter()
                .find(|flag| flag.name == name)
                .map_or("", |flag| flag.default)
        };
        self.0.get(name).map_or_else(default, String::as_str)
    }

    /// Returns the value of a flag with a boolean.
    pub fn is_set(&self, name: &str) -> bool {
        value::boolean(self.text(name)).unwrap_or_default()
    }

    /// Returns the value of a flag with a duration.
    pub fn duration(&self, name: &str) -> std::time::Duration {
        value::duration(self.text(name)).unwrap_or_default()
    }

    /// Returns the value of a flag with a number. Negative numbers become 0.
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or_default()
    }
}

/// Returns the help text.
pub fn help() -> String {
    let mut text = "\
Serve many clients with few requests and watches at the cluster.

Usage:
  quorate grpc-proxy start [FLAGS]

Example:
  quorate grpc-proxy start --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379

Defaults are in brackets.
"
    .to_owned();
    let mut group = "";
    for flag in FLAGS {
        if flag.group != group {
            group = flag.group;
            let _ = write!(text, "\n{group}:\n");
        }
        let name = format!("--{} {}", flag.name, flag.value);
        let _ = writeln!(text, "  {name:<38} {}", flag.description());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Option<Values>, String> {
        parse(line.split_whitespace().map(str::to_owned))
    }

    /// Fault: a command line for etcd's proxy is rejected or understood differently.
    #[test]
    fn flags_have_the_forms_of_etcd() {
        let values = parsed("--endpoints=a:1,b:2 start --listen-addr c:3 --auto-tls --debug=false")
            .unwrap()
            .unwrap();
        assert_eq!(values.text("endpoints"), "a:1,b:2");
        assert_eq!(values.text("listen-addr"), "c:3");
        assert!(values.is_set("auto-tls") && !values.is_set("debug"));
        assert_eq!(values.duration("dial-keepalive-timeout").as_secs(), 20);
        assert_eq!(values.number("max-send-bytes"), 1_572_864);
        assert!(parsed("start --help").unwrap().is_none());
    }

    /// Fault: a flag that cannot be honoured is ignored.
    #[test]
    fn invalid_command_lines_are_rejected() {
        for (line, message) in [
            ("stop", "unknown command"),
            ("start --endpoint a:1", "did you mean --endpoints?"),
            ("start --dial-keepalive-time 5", "must be a duration"),
            ("start --experimental-leasing-prefix x", "not available"),
            ("start --listen-addr", "needs an argument"),
        ] {
            let error = parsed(line).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn every_default_is_a_valid_value_of_its_flag() {
        for flag in FLAGS {
            value::check(flag, flag.default).unwrap_or_else(|error| panic!("{}: {error}", flag.name));
        }
    }
}
