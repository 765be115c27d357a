//! Flags of `quorate grpc-proxy start`. Names and defaults are etcd's (etcd server/etcdmain/grpc_proxy.go).

use config::arguments::start_command;
use std::fmt::Write;

config::flags! {
    pub(crate) struct Values;

    "Addresses" {
        "endpoints" List, "URLS", "127.0.0.1:2379" => Full, "Client URLs of the members";
        "listen-addr" Text, "HOST:PORT", "127.0.0.1:23790" => Full, "Address to listen on";
        "metrics-addr" Text, "URL", "" => Full, "Additional URL that serves metrics and health checks";
        "endpoints-auto-sync-interval" Duration, "TIME", "0s" => Full, "How often to refresh --endpoints from the member list (0s disables)";
        "discovery-srv" Text, "DOMAIN", "" => Full, "Find the members in this domain's DNS SRV records";
        "discovery-srv-name" Text, "TEXT", "" => Full, "Suffix for the SRV service name, as in _etcd-client-TEXT._tcp";
        "insecure-discovery" Bool, "", "false" => Full, "Accept discovered members that lack TLS or a trusted certificate";
    }
    "Keys" {
        "namespace" Text, "PREFIX", "" => Full, "Prefix to add to every key that clients use";
    }
    "Member list that clients see" {
        "advertise-client-url" Text, "ADDRESS", "127.0.0.1:23790" => Full, "Address of this proxy. If empty, clients see the cluster's members";
        "resolver-prefix" Text, "PREFIX", "" => Full, "List all proxies that register under this prefix";
        "resolver-ttl" Signed, "SECONDS", "0" => Full, "How long a stopped proxy stays in the list";
    }
    "TLS to the cluster" {
        "cacert" Text, "FILE", "" => Full, "CA certificates for verifying the members";
        "cert" Text, "FILE", "" => Full, "Client certificate for this proxy. If it has a common name, clients need one with the same";
        "key" Text, "FILE", "" => Full, "Private key for --cert";
        "insecure-skip-tls-verify" Bool, "", "false" => Full, "Accept any server certificate (for testing only)";
    }
    "TLS for clients" {
        "cert-file" Text, "FILE", "" => Full, "Server certificate";
        "key-file" Text, "FILE", "" => Full, "Private key for --cert-file";
        "trusted-ca-file" Text, "FILE", "" => Full, "Require client certificates signed by one of these CAs";
        "client-crl-file" Text, "FILE", "" => Full, "Revocation list for client certificates";
        "auto-tls" Bool, "", "false" => Full, "Use a self-signed certificate";
        "self-signed-cert-validity" Unsigned, "YEARS", "1" => Full, "Lifetime of the self-signed certificate";
        "data-dir" Text, "DIR", "default.proxy" => Full, "Directory for the self-signed certificate";
        "tls-min-version" Word(&["TLS1.2", "TLS1.3", ""]), "VERSION", "TLS1.2" => Full, "Minimum TLS version";
        "tls-max-version" Word(&["TLS1.2", "TLS1.3", ""]), "VERSION", "" => Full, "Maximum TLS version [TLS1.3]";
        "listen-cipher-suites" List, "NAMES", "" => Full, "Allowed TLS 1.2 cipher suites [all secure suites]";
    }
    "Limits and keepalives" {
        "max-send-bytes" Signed, "BYTES", "1572864" => Full, "Maximum size of a request to the cluster";
        "max-recv-bytes" Signed, "BYTES", "2147483647" => Full, "Maximum size of a key-value response from the cluster";
        "max-concurrent-streams" Unsigned, "N", "4294967295" => Full, "Maximum number of concurrent calls per connection";
        "client-memory-bytes" Unsigned, "BYTES", "0" => Full, "Memory limit for requests, responses and watches [25% of memory]";
        "dial-keepalive-time" Duration, "TIME", "0s" => Full, "Idle time before pinging the cluster (0s disables)";
        "dial-keepalive-timeout" Duration, "TIME", "20s" => Full, "How long to wait for the cluster to answer a ping";
        "permit-without-stream" Bool, "", "false" => Full, "Ping the cluster even when no calls are active";
        "grpc-keepalive-interval" Duration, "TIME", "2h0m0s" => Full, "Idle time before pinging a client (0s disables)";
        "grpc-keepalive-timeout" Duration, "TIME", "20s" => Full, "How long to wait for a client to answer a ping";
    }
    "Other" {
        "debug" Bool, "", "false" => Full, "Enable debug logging";
        "experimental-enable-grpc-logging" Bool, "", "false" => Full, "Log every call";
        "experimental-serializable-ordering" Bool, "", "false" => Full, "Keep reads from going back to an older revision. Disables the cache";
    }
    "Accepted for etcd compatibility, but ignored" {
        "enable-pprof" Bool, "", "false" => NoEffect, "";
        "grpc-keepalive-min-time" Duration, "TIME", "5s" => NoEffect, "";
    }
    "Not supported (setting one is an error)" {
        "experimental-leasing-prefix" Text, "PREFIX", "" => Missing, "";
    }
}

/// Parses the arguments; returns `None` if help is requested.
pub(crate) fn parse(args: impl IntoIterator<Item = String>) -> Result<Option<Values>, String> {
    let given = start_command("grpc-proxy", FLAGS, args)?;
    let namespace = given.as_ref().and_then(|given| given.get("namespace"));
    if namespace.is_some_and(String::is_empty) {
        return Err(
            "--namespace is empty, as from an unset variable. To serve every key, leave out the flag"
                .to_owned(),
        );
    }
    Ok(given.map(|given| Values::new(|name| given.get(name).map(String::as_str))))
}

/// Returns the help text.
pub(crate) fn help() -> String {
    let mut text = "\
Reduce the load on a cluster by coalescing watches and caching serializable reads.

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
            ("start --namespace=", "leave out the flag"),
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
