use super::deserializer::parse;
use crate::{Error, KeyValue, Result, Snapshot};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::net::SocketAddr;

fn read<T: DeserializeOwned>(name: &str, pairs: &[(&str, &str)]) -> Result<T> {
    let pairs: BTreeMap<_, _> = pairs.iter().copied().collect();
    let kvs = pairs.iter().map(|(key, value)| {
        KeyValue::new(&model::pb::mvccpb::KeyValue {
            key: format!("{name}{key}").into(),
            value: value.to_string().into(),
            ..Default::default()
        })
    });
    parse(name, &Snapshot::new(&kvs.collect::<Vec<_>>(), 1))
}

#[derive(Deserialize, PartialEq, Debug, Default)]
#[serde(default)]
struct Shop {
    zip: String,
    workers: u8,
    open: bool,
    limit: Option<u32>,
    hosts: Vec<String>,
    weights: BTreeMap<u16, f64>,
    database: Option<Database>,
    mode: Option<Mode>,
    even: Option<Even>,
}

#[derive(Deserialize, PartialEq, Debug)]
#[serde(deny_unknown_fields)]
struct Database {
    address: SocketAddr,
    pool: u32,
}

#[derive(Deserialize, PartialEq, Debug)]
#[serde(rename_all = "lowercase")]
enum Mode {
    Fast,
    Batch { size: u32 },
}

#[derive(Deserialize, PartialEq, Debug)]
#[serde(try_from = "u32")]
struct Even(u32);

impl TryFrom<u32> for Even {
    type Error = &'static str;

    fn try_from(number: u32) -> Result<Even, &'static str> {
        number
            .is_multiple_of(2)
            .then_some(Even(number))
            .ok_or("it is odd")
    }
}

#[test]
fn keys_and_documents_give_the_same_settings() {
    let expected = Shop {
        zip: "007".into(),
        workers: 8,
        open: true,
        hosts: vec!["a".into(), "b".into()],
        weights: [(80, 0.5)].into(),
        database: Some(Database {
            address: "10.0.0.1:1".parse().unwrap(),
            pool: 2,
        }),
        mode: Some(Mode::Fast),
        ..Shop::default()
    };
    let common = [
        ("zip", "007"),
        ("workers", "8\r\n"),
        ("open", "True"),
        ("limit", ""),
        ("even", "null"),
        ("mode", "fast\n"),
        ("other/x", "?"),
    ];
    let leaves = [
        ("hosts/2", "a"),
        ("hosts/10", "b"),
        ("weights/80", "0.5"),
        ("database/", ""),
        ("database/address", "10.0.0.1:1"),
        ("database/pool", "2"),
    ];
    let values = [
        ("hosts", "[a, b]"),
        ("weights", r#"{"80": 0.5}"#),
        ("database", "address: 10.0.0.1:1\npool: 2"),
    ];
    for rest in [&leaves[..], &values] {
        assert_eq!(read::<Shop>("c/", &[&common, rest].concat()).unwrap(), expected);
    }
    let document = "\u{feff}zip: 007\nworkers: 8\nopen: true\nhosts: [a, b]\nweights: {80: 0.5}\nmode: fast\n\
                    database: {address: '10.0.0.1:1', pool: 2}";
    assert_eq!(read::<Shop>("c", &[("", document)]).unwrap(), expected);
    assert_eq!(
        read::<Shop>("c/", &[("mode/batch/size", "3")]).unwrap().mode,
        Some(Mode::Batch { size: 3 })
    );
    assert_eq!(read::<Shop>("c/", &[]).unwrap(), Shop::default());
}

#[test]
fn errors_name_the_key() {
    for (key, value, blamed, cause) in [
        ("workers", "300", "c/workers", "too large"),
        ("workers/x", "1", "c/workers", "only keys below"),
        (
            "database/address",
            "nowhere",
            "c/database/address",
            "socket address",
        ),
        ("database/pool", "1", "c/database/address", "does not exist"),
        ("database/typo", "1", "c/database/typo", "unknown field"),
        ("database", "{pool: 1}", "c/database", "address"),
        ("mode", "slow", "c/mode", "unknown variant"),
        ("even", "3", "c/even", "odd"),
    ] {
        let Err(Error::InvalidSetting { key: named, reason }) =
            read::<Shop>("c/", &[(key, value), ("zip", "1")])
        else {
            panic!("{key} is accepted");
        };
        assert!(
            named == blamed && reason.contains(cause),
            "{key}: {named}: {reason}"
        );
    }
    assert!(read::<Shop>("c", &[]).unwrap_err().to_string().contains("slash"));
    let deep = read::<serde_json::Value>("c/", &[(&"a/".repeat(100_000), "")]);
    assert!(deep.unwrap_err().to_string().contains("too deeply"));
}

#[test]
fn types_that_accept_anything_lose_nothing() {
    let value: serde_json::Value =
        read("c/", &[("a", "1"), ("b", "1.10"), ("c/0", "no"), ("d/7", "true")]).unwrap();
    assert_eq!(
        value,
        serde_json::json!({"a": 1, "b": "1.10", "c": ["no"], "d": {"7": true}})
    );
}

#[test]
fn every_format_of_import_gives_the_same_settings() {
    let expected = Shop {
        workers: 16,
        open: true,
        limit: Some(1000),
        hosts: vec!["a".into(), "b".into()],
        ..Shop::default()
    };
    let yaml = "base: &base {open: true, workers: 1}\nmore: &more {<<: *base, limit: 1_000}\n<<: *more\nworkers: 0x10\nhosts: [a, b]";
    for (name, text) in [
        ("c", yaml),
        ("c.yaml", yaml),
        (
            "c",
            "// c\n{\"workers\": 16, /* c */ \"open\": true, \"limit\": 1000, \"hosts\": [\"a\", \"b\",],} // c",
        ),
        (
            "c.toml",
            "workers = 0x10 # c\nopen = true\nlimit = 1_000\nhosts = ['a', 'b']\n[other]",
        ),
        (
            "c.properties",
            "! c\nworkers:16\nopen=true\nlimit=1000\nhosts/0=a\nhosts/1=b",
        ),
        (
            "c/.env.local",
            "export workers=1\nworkers=16 # c\nopen='true'\nlimit=1000\nhosts=[a, b]",
        ),
    ] {
        assert_eq!(
            read::<Shop>(name, &[("", text)]).unwrap(),
            expected,
            "{name}: {text}"
        );
    }
    let keys = [
        ("workers", "0x10"),
        ("open", "true"),
        ("limit", "1_000"),
        ("hosts", "- a\n- b"),
    ];
    assert_eq!(read::<Shop>("c/", &keys).unwrap(), expected);
}

/// Version 0.5 read documents with serde_yaml and serde_json.
#[test]
fn documents_keep_their_types() {
    fn compare<T: DeserializeOwned + PartialEq + std::fmt::Debug>(texts: &[&str]) {
        for text in texts {
            assert_eq!(
                read::<T>("c", &[("", text)]).ok(),
                serde_yaml::from_str::<T>(text).ok(),
                "{text}"
            );
        }
    }
    #[derive(Deserialize, PartialEq, Debug)]
    struct Outer {
        name: Option<String>,
        routes: Option<Vec<u8>>,
        #[serde(flatten)]
        rest: BTreeMap<String, BTreeMap<u16, f64>>,
    }
    compare::<serde_yaml::Value>(&[
        "[1, '1', -1, +1, 007, 0x1F, -0x1F, 0o17, 0b11, 1_000, 1.10, 1e3, .5, 12e4567, .inf, -.INF, inf, nan, 1.2.3, -, .]",
        "[true, True, yes, 'true', null, NULL, ~, '', [], {}, !!str 1, !!int '1', !a 1, !b {c: d}, 2001-01-01]",
        "{80: a, '81': b, a/b: c, '': d, e: }",
        "text",
        "# nothing",
    ]);
    compare::<Outer>(&[
        "name: ''\nroutes: []\nweights: {80: 0.50}",
        "name: NULL\nroutes:",
        "routes: {0: 1}",
        "",
        "[1]",
    ]);
    compare::<Shop>(&[
        "mode: !batch {size: 3}",
        "mode: !fast",
        "zip: a\nzip: b",
        "x: 1\nx: 2",
        "zip: !other a",
        "hosts:",
    ]);
    compare::<BTreeMap<String, BTreeMap<String, u8>>>(&[
        "a: {b: 1}\na: {c: 2}",
        r#"{"a": {"b": 1}, "a": {}}"#,
    ]);
    assert!(read::<Shop>("c", &[("", r#"{"zip": null}"#)]).is_err());
    // Only serde_json reads a struct from a list.
    let from_list: Shop = read("c", &[("", r#"{"database": ["10.0.0.1:1", 2]}"#)]).unwrap();
    assert_eq!(from_list.database.unwrap().pool, 2);
}

#[test]
fn errors_name_the_line_but_no_value() {
    #[derive(Deserialize, Debug)]
    #[serde(try_from = "String")]
    struct Url;

    impl TryFrom<String> for Url {
        type Error = String;

        fn try_from(text: String) -> Result<Url, String> {
            Err(format!(
                "{text:?} has the port {}",
                text.rsplit(':').next().unwrap().to_uppercase()
            ))
        }
    }

    #[derive(Deserialize, Debug)]
    struct Settings {
        #[serde(rename = "url")]
        _url: Option<Url>,
        #[serde(rename = "letter")]
        _letter: Option<char>,
        #[serde(flatten)]
        _shop: Shop,
    }

    let reason = |result: Result<()>| result.unwrap_err().to_string().to_lowercase();
    for (name, text, cause) in [
        ("c", "WORKERS=8\nPASSWORD=hunter2", ".env"),
        ("c", "[db]\npassword = 'hunter2'", ".toml"),
        ("c", "hunter2", "expected struct"),
        ("c", "zip: a\nworkers: hunter2", "line 2: workers: expected u8"),
        ("c", "mode: hunter2", "line 1: mode: unknown variant"),
        ("c", "hosts: hunter2", "expected a sequence"),
        ("c", "database: {password:hunter2}", "unknown field"),
        (
            "c",
            "database:\n  pool: 1",
            "database/address: the field is missing",
        ),
        ("c", "zip: *hunter2", "line 1: * starts an alias"),
        ("c", "zip: a\n---\nzip: hunter2", "second yaml document"),
        (
            "c.json",
            "{\"workers\":\n\"hunter2\"}",
            "line 2: workers: expected u8",
        ),
        ("c.toml", "zip = hunter2", "line 1: in toml, a value needs quotes"),
        ("c.toml", "zip: hunter2", "line 1"),
        ("c.json", "zip: hunter2", "line 1"),
        ("c.env", "zip=\"hunter2", "line 1: the closing quote"),
    ] {
        let typed = reason(read::<Shop>(name, &[("", text)]).map(drop));
        assert!(
            typed.contains(cause) && !typed.contains("hunter2"),
            "{text}: {typed}"
        );
        assert!(
            !reason(read::<Settings>(name, &[("", text)]).map(drop)).contains("hunter2"),
            "{text}"
        );
    }
    for (key, cause) in [
        ("url", "has the port"),
        ("letter", "a character"),
        ("mode", "unknown variant"),
    ] {
        let document = format!("{key}: db://a:hunter2");
        for result in [
            read::<Settings>("c/", &[(key, "db://a:hunter2")]),
            read("c", &[("", &document)]),
        ] {
            let reason = reason(result.map(drop));
            assert!(reason.contains(cause) && !reason.contains("hunter2"), "{reason}");
        }
    }
}
