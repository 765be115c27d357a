//! Compares the records of transactions with a model, in which each key is requested on its own.

use super::KvRequest;
use super::bugs::AuditBug;
use super::key_span::KeySpan;
use super::policy::{Keys, Level, Policy, Rule};
use api::methods::RequestType;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::TargetUnion;
use model::pb::etcdserverpb::request_op::Request as Op;

/// One key below each prefix of the rules, and keys beside them.
const KEYS: [&str; 5] = ["/a/1", "/a/b/1", "/a/c", "/b/1", "/c"];
const PREFIXES: [&str; 4] = ["", "/a/", "/a/b/", "/b/"];
/// Operations before the interesting ones.
const PADDING: usize = 110;

/// Returns all policies of two rules.
fn policies() -> Vec<Policy> {
    let rule = |(level, prefix): (Level, &str)| Rule {
        level,
        users: Vec::new(),
        prefixes: Vec::from_iter((!prefix.is_empty()).then(|| prefix.into())),
        requests: Vec::new(),
    };
    let levels = [Level::None, Level::Metadata, Level::Values].into_iter();
    let rules: Vec<Rule> = levels
        .flat_map(|level| PREFIXES.map(|prefix| rule((level, prefix))))
        .collect();
    let pairs = rules
        .iter()
        .flat_map(|first| rules.iter().map(move |second| [first, second]));
    pairs.map(|pair| Policy(pair.map(Rule::clone).to_vec())).collect()
}

/// Returns a transaction that puts each key, and compares the values from each key to the end of `/b/`.
fn transaction() -> pb::TxnRequest {
    let put = |key: &str, value: String| pb::RequestOp {
        request: Some(Op::RequestPut(pb::PutRequest {
            key: key.to_owned().into(),
            value: value.into(),
            ..Default::default()
        })),
    };
    let compare = |key: &&'static str| pb::Compare {
        key: (*key).into(),
        range_end: "/b0".into(),
        target_union: Some(TargetUnion::Value(format!("compared {key}").into())),
        ..Default::default()
    };
    let mut success = vec![put("padding", String::new()); PADDING];
    success.extend(KEYS.map(|key| put(key, format!("written {key}"))));
    pb::TxnRequest {
        compare: KEYS[..4].iter().map(compare).collect(),
        success,
        failure: Vec::new(),
    }
}

fn check() -> Result<(), String> {
    let txn = transaction();
    for policy in policies() {
        let mut out = Vec::new();
        KvRequest::Txn(&txn).encode(&mut out, &|span| {
            policy.records_value("", RequestType::Write, span)
        });
        let record = String::from_utf8_lossy(&out);
        let has_value = |key: &&str| {
            let span = [KeySpan::Range(key.as_bytes(), b"")];
            policy.level("", RequestType::Write, Keys::Known(&span)) == Level::Values
        };
        for (number, key) in KEYS.iter().enumerate() {
            if !record.contains(&format!(r#""request_put":{{"key":"{key}""#)) {
                return Err(format!("the put of {key} is missing"));
            }
            if record.contains(&format!("written {key}")) != has_value(key) {
                return Err(format!("value of {key} with {policy:?}"));
            }
            if record.contains(&format!("compared {key}")) && !KEYS[number..4].iter().all(has_value) {
                return Err(format!("value of the range from {key} with {policy:?}"));
            }
        }
    }
    Ok(())
}

/// Fault: the rule for one key records the secret value of another, or padding hides a write.
#[test]
fn transactions_are_recorded_like_their_single_keys() {
    assert_eq!(check(), Ok(()));
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, AuditBug, || check().is_err());
