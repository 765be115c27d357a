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
