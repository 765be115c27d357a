//! Flags of `quorate grpc-proxy start`. Names and defaults are etcd's (etcd server/etcdmain/grpc_proxy.go).

use config::arguments::start_command;
use std::fmt::Write;

config::flags! {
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

/// Parses the arguments; returns `None` if help is requested.
pub fn parse(args: impl IntoIterator<Item = String>) -> Result<Option<Values>, String> {
    let given = start_command("grpc-proxy", FLAGS, args)?;
    Ok(given.map(|given| Values::new(|name| given.get(name).map(String::as_str))))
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
        assert_eq!(values.endpoints, ["a:1", "b:2"]);
        assert_eq!(values.listen_addr, "c:3");
        assert!(values.auto_tls && !values.debug);
        assert_eq!(values.dial_keepalive_timeout.as_secs(), 20);
        assert_eq!(values.max_send_bytes, 1_572_864);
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
            config::value::check(flag, flag.default).unwrap_or_else(|error| panic!("{}: {error}", flag.name));
        }
    }
}
