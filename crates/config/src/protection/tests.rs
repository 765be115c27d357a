use crate::config::Config;
use crate::flag::{FLAGS, Flag, Kind};
use crate::settings::Settings;
use crate::{command_line, sources};

const HTTPS: &str =
    "--listen-client-urls=https://0.0.0.0:1 --advertise-client-urls=https://a:1 --cert-file=c --key-file=k";
const PEERS: &str = "--listen-peer-urls=https://0.0.0.0:2 --peer-cert-file=c --peer-key-file=k";

/// `line` has flags and variables. An empty `yaml` stands for no file.
fn load(yaml: &str, line: &str) -> Result<Config, String> {
    let words = line.split_whitespace().map(str::to_owned);
    let (mut flags, variables): (Vec<_>, Vec<_>) = words.partition(|word| word.starts_with('-'));
    let file = tempfile::NamedTempFile::new().unwrap();
    if !yaml.is_empty() {
        std::fs::write(&file, yaml).unwrap();
        flags.push(format!("--config-file={}", file.path().display()));
    }
    let variables = variables.iter().map(|word| word.split_once('=').unwrap());
    let variables = command_line::environment(variables.map(|(name, value)| (name.into(), value.into())));
    let flags = Settings::from_args(flags, Default::default()).unwrap().0;
    sources::load(flags, variables.ok().unwrap()).map_err(|error| error.0)
}

#[track_caller]
fn refuses(yaml: &str, line: &str, reason: &str) {
    match load(yaml, line) {
        Ok(_) => panic!("starts with {yaml:?} and {line:?}"),
        Err(error) => assert!(error.contains(reason), "{yaml:?}, {line:?}: {error}"),
    }
}

#[track_caller]
fn starts(yaml: &str, line: &str) -> Config {
    load(yaml, line).unwrap_or_else(|error| panic!("{yaml:?}, {line:?}: {error}"))
}

/// Returns a file with TLS for both ports, and further keys in both groups.
fn file(keys: &str) -> String {
    format!(
        "listen-client-urls: https://0.0.0.0:1\nlisten-peer-urls: https://0.0.0.0:2\n\
         client-transport-security: {{cert-file: c, key-file: k, {keys}}}\n\
         peer-transport-security: {{cert-file: c, key-file: k, {keys}}}\n"
    )
}

/// Fault: the member starts without its CA, and accepts clients without a certificate.
#[test]
fn a_ca_is_not_lost_to_an_empty_flag_or_a_short_name() {
    let emptied = format!("{HTTPS} --trusted-ca-file=ca --trusted-ca-file=");
    refuses("", &emptied, "empty value");
    starts("", &format!("{emptied} --trusted-ca-file=other"));
    refuses("", &format!("{HTTPS} ETCD_CLIENT_CA=ca"), "security setting");
    starts("", &format!("{HTTPS} --trusted-ca-file=ca ETCD_CLIENT_CA=ca"));
}

/// Tries every combination against a model of who can connect.
#[test]
fn a_member_that_starts_admits_no_stranger_and_one_that_is_refused_would() {
    let lists = [
        ("http://127.0.0.1:1", false, false),
        ("http://0.0.0.0:1", false, true),
        ("https://0.0.0.0:1", true, false),
        (
            "https://10.0.0.1:1,http://127.0.0.1:1,http://[::1]:1,http://localhost:3,unix://a:1",
            true,
            false,
        ),
        ("https://127.0.0.1:1,http://10.0.0.1:1", true, true),
        ("https://0.0.0.0:1,http://:1", true, true),
    ];
    for (port, prefix, long) in [("client", "", "client-"), ("peer", "peer-", "peer-")] {
        let flags = [
            format!("--{prefix}cert-file=c --{prefix}key-file=k"),
            format!("--{prefix}auto-tls"),
            format!("--{prefix}trusted-ca-file=ca"),
            format!("--{prefix}client-cert-auth"),
            format!("--{long}cert-allowed-cn=a"),
            format!("--{long}crl-file=crl"),
        ];
        for ((urls, has_tls, is_open), chosen) in lists
            .iter()
            .flat_map(|list| (0..64).map(move |bits| (*list, bits)))
        {
            let has = |index: usize| chosen >> index & 1 == 1;
            let given = Vec::from_iter((0..6).filter(|index| has(*index)).map(|index| &*flags[index]));
            let line = format!(
                "--advertise-client-urls=http://a:1 --listen-{port}-urls={urls} {}",
                given.join(" ")
            );
            let (has_certificate, asks_for_check) = (has(0) || has(1), (2..6).any(has));
            let checks = has_tls && !is_open && has(2) && (has(0) || port == "client");
            let is_safe = has_tls == has_certificate && (checks || !asks_for_check);
            let result = load("", &line);
            assert_eq!(result.is_ok(), is_safe, "{line}: {:?}", result.err());
        }
    }
}

#[test]
fn each_refusal_names_the_settings_and_the_fix() {
    refuses(
        "",
        "--trusted-ca-file=a --client-cert-auth",
        "--client-cert-auth, --trusted-ca-file would have no",
    );
    refuses("", "ETCD_PEER_AUTO_TLS=true", "use https in --listen-peer-urls");
    refuses(
        "",
        &format!("{HTTPS} --client-cert-auth"),
        "set --trusted-ca-file",
    );
    refuses(
        &file("allowed-cn: [a]"),
        "",
        "set peer-transport-security.trusted-ca-file",
    );
    starts(
        "",
        &format!("{HTTPS} --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a"),
    );
    let alone = format!("{HTTPS} --peer-auto-tls --listen-peer-urls=http://127.0.0.1:7");
    starts("", &alone);
    let listed = "--initial-cluster=default=http://localhost:2380,b=http://localhost:8";
    refuses("", &format!("{alone} {listed}"), "no peer URL uses TLS");
    let open = format!("{HTTPS} --trusted-ca-file=a --listen-client-http-urls=http://0.0.0.0:3");
    refuses("", &open, "no effect at http://0.0.0.0:3");
    starts(
        "",
        &format!("{HTTPS} --trusted-ca-file=a --listen-metrics-urls=http://0.0.0.0:3"),
    );
    starts(
        "",
        "--cert-file=c --key-file=k --trusted-ca-file=a --listen-metrics-urls=https://0.0.0.0:3",
    );
    starts(
        "",
        &format!("{HTTPS} --trusted-ca-file=a QUORATE_PRIVATE_SOCKET=/a"),
    );
    assert!(
        starts(
            "",
            "--listen-client-urls=https://0.0.0.0:1 --advertise-client-urls=https://a:1 \
             --auto-tls --trusted-ca-file=a --client-cert-auth"
        )
        .security
        .client
        .has_users()
    );
}

#[test]
fn plain_listener_allows_nothing_else() {
    for allow in [
        "--unsafe-allow=plain-listener",
        "QUORATE_UNSAFE_ALLOW=plain-listener",
    ] {
        starts(
            "",
            &format!("{allow} {PEERS} --peer-trusted-ca-file=a --listen-peer-urls=http://0.0.0.0:2"),
        );
        starts(
            "",
            &format!("{allow} {HTTPS} --trusted-ca-file=a --listen-client-http-urls=http://0.0.0.0:3"),
        );
        refuses("", &format!("{allow} {HTTPS} --client-cert-auth"), "without a CA");
        refuses(
            &file(""),
            &format!("{allow} --trusted-ca-file=a"),
            "would be lost",
        );
    }
}

#[test]
fn a_lost_key_stops_the_start() {
    for yaml in [
        "client-cert-auth: true",
        "peer-trusted-ca-file: a",
        "client-transport-security:\nallowed-cn: [a]",
        "client-transport-security: {client-cert-auht: true}",
        "client-transport-security: {verify: strict}",
        "client-transport-security: {verify: true}",
        "client-transport-security: {ca-file: a}",
        "peer-transport-security: {peer-client-cert-auth: true}",
        "client-transport-securty: {cert-file: a}",
        "client_transport_security: &a {auto-tls: true}\npeer-transport-security: *a",
        "clientTransportSecurity: {certFile: a}",
        "ETCD_CERT_FILE: a",
        "etcd: {client-transport-security: {cert-file: a}}",
        "storage: {host-whitelist: a}",
        "tls: {enabled: true}",
        "tls-minimum-version: TLS1.3",
        "auth-tokne: jwt",
        "host-whitlist: a",
        "audti: {output: stdout}",
        "audit: {rule: [{level: values}]}",
        "ClientTLSInfo: {TrustedCAFile: a}",
        "name: a\n---\nclient-transport-security: {client-cert-auth: true}",
        "discovery-config: {token: a, client: {endpoints: a:1, secure: {insecure-transprot: false}}}",
    ] {
        refuses(yaml, "", "security setting");
        refuses(yaml, "", ": line ");
    }
    refuses(
        "backup: {destination: /b, encrypton-key-file: a}",
        "",
        "encryption-key-file",
    );
    refuses(
        "name: x\ncert-file: x",
        "",
        r#"line 2: unknown key "cert-file"; did you mean "client-transport"#,
    );
    refuses(
        &(file("trusted-ca-file: a") + "client-transport-security: {cert-file: c, key-file: k}"),
        "",
        "given twice",
    );
}

/// Each row has keys in force, a request that is ignored, and whether the member is as protected as requested.
#[test]
fn only_the_effect_of_an_ignored_setting_counts() {
    let ca = "trusted-ca-file: a";
    let suite = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    let (suites, more_suites) = (
        format!("cipher-suites: {suite}"),
        format!("{suite},TLS_RSA_WITH_RC4_128_SHA"),
    );
    for (keys, top, name, value, is_safe) in [
        (ca, "", "client-cert-auth", "true", true),
        (ca, "", "peer-client-cert-auth", "true", true),
        ("", "", "peer-client-cert-auth", "true", false),
        ("client-cert-auth: false", "", "client-cert-auth", "true", false),
        ("", "", "client-cert-auth", "false", true),
        ("", "", "trusted-ca-file", "a", false),
        (ca, "", "peer-trusted-ca-file", "a", true),
        (ca, "", "peer-trusted-ca-file", "b", false),
        (ca, "", "client-crl-file", "a", false),
        (ca, "", "peer-cert-allowed-hostname", "a", false),
        (
            "trusted-ca-file: a, allowed-cn: [a]",
            "",
            "peer-cert-allowed-cn",
            "a,b",
            true,
        ),
        (
            "trusted-ca-file: a, allowed-cn: [a, b]",
            "",
            "peer-cert-allowed-cn",
            "a",
            false,
        ),
        ("", "", "cert-file", "other", true),
        ("", "", "auto-tls", "true", true),
        ("", "", "peer-skip-client-san-verification", "true", true),
        ("", "", "tls-min-version", "TLS1.3", false),
        ("", "", "tls-max-version", "TLS1.2", true),
        ("", "", "cipher-suites", suite, false),
        ("", "tls-min-version: TLS1.3", "cipher-suites", suite, true),
        ("", &suites, "cipher-suites", &more_suites, true),
        ("", "", "auth-token-ttl", "60", false),
        ("", "", "auth-token-ttl", "600", true),
        ("", "", "bcrypt-cost", "12", false),
        ("", "", "bcrypt-cost", "4", true),
        ("", "", "password-cache-size", "0", false),
        ("", "", "cors", "https://a", true),
        ("", "cors: '*'", "cors", "https://a", false),
        ("", "", "host-whitelist", "a", true),
        ("", "", "audit-output", "stdout", false),
        ("", "", "audit-max-files", "20", true),
    ] {
        let yaml = format!("{}{top}\n", file(keys));
        let variable = name.to_uppercase().replace('-', "_");
        for (yaml, line) in [
            (yaml.clone(), format!("--{name}={value}")),
            (yaml.clone(), format!("ETCD_{variable}={value}")),
            (
                format!("{yaml}etcd_{}: '{value}'", variable.to_lowercase()),
                String::new(),
            ),
            (format!("{yaml}---\n{name}: '{value}'"), String::new()),
        ] {
            let result = load(&yaml, &line).map(drop);
            let is_lost = result
                .as_ref()
                .is_err_and(|error| error.contains("would be lost"));
            assert!(
                if is_safe { result.is_ok() } else { is_lost },
                "{yaml}, {line}: {result:?}"
            );
        }
    }
    starts(
        &file("trusted-ca-file: a, peer-client-cert-auth: true, ca-file: a, verify: true"),
        "",
    );
    refuses(
        "name: a",
        "--listen-client-urls=https://0.0.0.0:1",
        "would be lost",
    );
    starts(
        &file("trusted-ca-file: a, allowed-cn: [a], cert-allowed-cn: a"),
        "",
    );
    refuses(
        &file("trusted-ca-file: a, cert-allowed-cn: a"),
        "",
        "would be lost",
    );
    refuses("name: a", "--auth-token=jwt", "would be lost");
    starts(
        "name: a",
        "ETCD_AUTH_TOKEN=jwt,priv-key=a ETCD_TLS_MIN_VERSION=TLS1.3",
    );
}

#[test]
fn a_copy_of_the_ca_file_is_the_same_ca() {
    let files = ["ca", "ca", "other"].map(|text| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    });
    let [used, copy, other] = files.each_ref().map(|file| file.path().display());
    let yaml = file(&format!("trusted-ca-file: {used}"));
    starts(&yaml, &format!("--trusted-ca-file={copy}"));
    refuses(&yaml, &format!("--trusted-ca-file={other}"), "would be lost");
}

#[test]
fn a_misspelled_variable_stops_the_start_unless_its_protection_is_in_force() {
    for variable in [
        "ETCD_CLIENT_CERTS_AUTH=true",
        "ETCD_CLIENT_CERT_AUTH_ENABLED=yes",
        "ETCD_CLIENT_AUTH=true",
        "ETCD_PEER_CERT_AUTH=true",
        "ETCD_TRUSTED_CA=a",
        "ETCD_TRUST_CA_FILE=a",
        "ETCD_CA_FILE=a",
        "ETCD_PEER_CA_FILE=a",
        "ETCD_CLIENT_TRANSPORT_SECURITY_TRUSTED_CA_FILE=a",
        "QUORATE_TRUSTED_CA_FILE=a",
        "etcd_client_cert_auth=true",
    ] {
        let line = format!("{HTTPS} {PEERS} --client-cert-auth=false --trusted-ca-file= {variable}");
        refuses("", &line, "did you mean ETCD_");
        starts(
            "",
            &format!("{line} --trusted-ca-file=a --peer-trusted-ca-file=a"),
        );
    }
    let scripts = "ETCD_CERT_DIR=/a ETCD_CERT_PATH=/a ETCD_CACERT=a ETCD_CERT=a ETCD_KEY=a ETCD_CA_CERT_FILE=a \
                   ETCD_ENV_FILE=a ETCD_CORES=4 ETCD_LOG_FILE=a ETCD_PID_FILE=a ETCD_CLIENT_CERT=a ETCD_CLIENT_PORT=1 \
                   ETCD_CLIENT_CERT_PATH=a ETCD_CLIENT_KEY_FILE=a ETCD_CLIENT_CERT_FILE=a ETCD_CLIENT_CERTS_AUTH=no";
    starts("", scripts);
}

/// Fault: a protection is safe only from the typos in the lists above, or a new setting is not covered at all.
#[test]
fn every_typo_in_a_security_setting_stops_the_start() {
    let protects_nothing = [
        "self-signed-cert-validity",
        "tls-max-version",
        "peer-skip-client-san-verification",
    ];
    let is_security = |flag: &&Flag| {
        let is_outgoing = flag.name.ends_with("client-cert-file") || flag.name.ends_with("client-key-file");
        ["TLS", "Authentication", "Audit"]
            .iter()
            .any(|group| flag.group.starts_with(group))
            && !protects_nothing.contains(&flag.name)
            && !is_outgoing
    };
    for flag in FLAGS.iter().filter(is_security) {
        let (base, value) = match flag.name {
            "tls-min-version" | "cipher-suites" => (file(""), "TLS1.3"),
            "audit-max-files" | "audit-max-file-megabytes" => ("audit: {output: stdout}\n".into(), "999"),
            "bcrypt-cost" => ("name: a\n".into(), "12"),
            _ => (
                "name: a\n".into(),
                if flag.kind == Kind::Bool { "true" } else { "7" },
            ),
        };
        let without = |text: &str, at: usize| format!("{}{}", &text[..at], &text[at + 1..]);
        // Every third position, for the time's sake.
        for (at, _) in flag.key.match_indices(|letter| letter != '.').step_by(3) {
            let key = without(flag.key, at);
            let yaml =
                (key.rsplit('.')).fold(value.to_owned(), |inner, level| format!("{{{level}: {inner}}}"));
            refuses(&format!("{base}---\n{yaml}"), "", "security setting");
        }
        for at in (0..flag.name.len()).step_by(3) {
            let variable = without(flag.name, at).to_uppercase().replace('-', "_");
            refuses(&base, &format!("ETCD_{variable}={value}"), "security setting");
        }
    }
}
