use super::*;

fn warnings(yaml: &str) -> Vec<String> {
    parse(yaml)
        .unwrap_or_else(|error| panic!("{yaml}: {error}"))
        .warnings
}

fn parse(text: &str) -> Result<Settings, SettingsError> {
    Settings::from_yaml(text)
}

#[test]
fn keys_can_be_grouped_and_values_can_be_lists() {
    let yaml = "name: n\nlisten-client-urls: [http://a:1, http://b:2]\nstorage:\n  backend: memory\n\
                heartbeat-interval: 50\nwarning-apply-duration: 5000000\nsocket-options: {reuse-port: true}\n";
    let settings = parse(yaml).unwrap();
    assert_eq!(settings.get("listen-client-urls"), "http://a:1,http://b:2");
    assert_eq!(settings.get("storage-backend"), "memory");
    assert_eq!(settings.get("warning-apply-duration"), "5000000ns");
    assert_eq!(settings.get("socket-reuse-port"), "true");
    assert_eq!(parse("").unwrap(), Settings::default());
    assert_eq!(parse("storage:\nname:\n").unwrap(), Settings::default());
}

#[test]
fn spellings_have_the_meaning_that_they_have_in_etcd() {
    for (yaml, name, value) in [
        ("\u{feff}name: a\r\n---\r\n", "name", "a"),
        ("Name: a", "name", "a"),
        ("name: b\nNAME: a", "name", "b"),
        ("name: a\nname: b", "name", "b"),
        ("name: 1.10", "name", "1.10"),
        ("name: !local a", "name", "a"),
        ("name: !!binary |\n  bTE=\n", "name", "m1"),
        ("name: 'a !!binary b'", "name", "a !!binary b"),
        ("<<: {name: a}\nname: b", "name", "b"),
        ("name: b\n<<: {name: a}", "name", "a"),
        ("<<: [{name: a}, {name: b}]", "name", "a"),
        ("'<<': {name: a}", "name", "default"),
        ("pre-vote: Off", "pre-vote", "false"),
        ("enable-pprof: y", "enable-pprof", "true"),
        ("quota-backend-bytes: 8e9", "quota-backend-bytes", "8000000000"),
        ("quota-backend-bytes: 1_000.0", "quota-backend-bytes", "1000"),
        ("max-txn-ops: 0100", "max-txn-ops", "64"),
        ("corrupt-check-time: 1.5e9", "corrupt-check-time", "1500000000ns"),
        ("corrupt-check-time: -1", "corrupt-check-time", "0s"),
        ("initial-cluster-token: ''", "initial-cluster-token", ""),
        ("initial-cluster-token:", "initial-cluster-token", "etcd-cluster"),
        (
            "experimental-snapshot-catch-up-entries: 7",
            "snapshot-catchup-entries",
            "7",
        ),
        (
            "compaction-batch-limit: 1\nexperimental-compaction-batch-limit: 2",
            "compaction-batch-limit",
            "1",
        ),
        ("PeerTLSInfo: {CRLFile: a}", "peer-crl-file", "a"),
        (
            "listen-client-urls: http://127.0.0.1:1",
            "advertise-client-urls",
            "http://localhost:2379",
        ),
        (
            "storage: {memory-bytes: 256Mi}",
            "storage-memory-bytes",
            "268435456",
        ),
    ] {
        let settings = parse(yaml).unwrap_or_else(|error| panic!("{yaml}: {error}"));
        assert_eq!(settings.get(name), value, "{yaml}");
    }
    let names = parse("peer-transport-security: {allowed-cn: ['a, Inc.', b]}").unwrap();
    assert_eq!(names.values().peer_cert_allowed_cn, ["a, Inc.", "b"]);
}

#[test]
fn utf_16_needs_its_byte_order_mark() {
    let text = "\u{feff}name: \u{e4}\u{1d11e}\n";
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = text.encode_utf16().flat_map(unit).collect();
        assert_eq!(decode(&bytes).as_deref(), Ok(&text[3..]));
        for wrong in [&bytes[2..], &bytes[..bytes.len() - 1]] {
            assert!(decode(wrong).unwrap_err().contains("save the file as UTF-8"));
        }
    }
    assert!(
        decode(b"name: a\n# \xe4\n")
            .unwrap_err()
            .starts_with("line 2: the text is not UTF-8")
    );
}

#[test]
fn obsolete_keys_are_accepted() {
    let yaml = "discovery:\ndiscovery-fallback: 'proxy'\nproxy: 'off'\nproxy-read-timeout: 0\nname: n\n";
    let settings = parse(yaml).unwrap();
    assert_eq!(settings.get("name"), "n");
    assert_eq!(settings.get("discovery-fallback"), "exit", "a flag only");
    let ignored = ["discovery-fallback", "proxy", "proxy-read-timeout"];
    assert_eq!(settings.ignored, ignored.map(|key| format!("key {key:?}")));
    let yaml =
        "enable-v2: true\ndebug: false\nv2-deprecation: not-yet\npeer-transport-security: {ca-file: a}";
    let ignored = parse(yaml).unwrap().ignored;
    assert!(ignored[2].contains(r#"replaced by "peer-transport-security.trusted-ca-file""#));
}

#[test]
fn warnings_contain_the_line_and_the_most_similar_key() {
    for (yaml, warning) in [
        ("nmae: x", r#"line 1: unknown key "nmae"; did you mean "name"?"#),
        (
            "name: x\n\nstorage:\n  backed: x",
            r#"line 4: storage: unknown key "backed"; did you mean "backend"?"#,
        ),
        ("dataDir: x", r#"did you mean "data-dir"?"#),
        ("quota-bytes: 1", r#"did you mean "quota-backend-bytes"?"#),
        (
            "peer-transport-security:\n  log-level: warn",
            r#""log-level", without indentation?"#,
        ),
        ("raft-read-timeout: 1", "works only as a flag"),
        (
            "labels: {owner: a, key: b}",
            r#"unknown key "labels" (it is ignored)"#,
        ),
        ("name: a\nname: b", "line 2: name is given twice"),
        ("name: a\n---\nname: b", "only the first YAML document counts"),
        ("name: a\n---\n[", "only the first YAML document counts"),
        // These would change nothing in their right place.
        ("cert-file: ''", "unknown key"),
        (
            "peer-transport-security: {peer-client-cert-auth: false}",
            "unknown key",
        ),
        (
            "cert-file: a\nclient-transport-security: {cert-file: a}",
            "unknown key",
        ),
    ] {
        let found = warnings(yaml);
        assert!(
            matches!(&found[..], [only] if only.contains(warning)),
            "{yaml}: {found:?}"
        );
    }
    let template = "x-tls: &tls\n  auto-tls: true\nclient-transport-security: *tls\npeer-transport-security:\n  <<: *tls";
    assert_eq!(warnings(template), [""; 0]);
}

#[test]
fn errors_contain_the_line_and_the_cause() {
    let message = |yaml| parse(yaml).unwrap_err().0;
    assert_eq!(
        message("name: x\nstorage: {backend: bdb}"),
        r#"line 2: storage.backend: invalid value "bdb": must be one of rocksdb, fjall, memory"#
    );
    assert_eq!(
        message("name: x\nmax-learners: many"),
        r#"line 2: max-learners: invalid value "many": must be a whole number"#
    );
    for (yaml, cause) in [
        ("name: {a: b}", "expected a plain value"),
        ("- a", "expected a mapping"),
        ("name: x\na: [", "not valid YAML"),
        ("name:\u{a0}a\ncors: b", "line 1: there is a no-break space"),
        ("```yaml\nname: a\n```", "line 1: this line is Markdown"),
        (
            "storage:\n\tbackend: fjall",
            "line 2: YAML must be indented with spaces",
        ),
        (
            "storage:\n  backend:\u{a0}fjall",
            "line 2: there is a no-break space",
        ),
        (
            "<<<<<<< HEAD\nname: a\n=======\nname: b\n>>>>>>> b",
            "line 1: this is a git conflict",
        ),
        ("<<: a", "must be a mapping"),
        ("a: &a [*a]", "not valid YAML"),
        ("max-txn-ops: 1.5", "whole number"),
        ("max-txn-ops: .inf", "whole number"),
        ("backup: {interval: '5'}", "must be a duration"),
    ] {
        assert!(message(yaml).contains(cause), "{yaml}: {}", message(yaml));
    }
}
