//! Output of the commands that use the console service.

use ctl::print::console::{difference, history_change, json, search_match, tree};
use ctl::print::top;
use rpc_client::pb::mvccpb::Event;
use rpc_client::pb::quorate::console::v1::*;

fn kv(key: &[u8], revision: i64, version: i64) -> bytes::Bytes {
    model::encode_key_value(key, revision, revision, version, b"", 0)
}

fn decoded(format: Format, text: &str) -> Option<DecodedValue> {
    Some(DecodedValue {
        format: format as i32,
        text: text.into(),
        ..Default::default()
    })
}

#[test]
fn trees_have_aligned_columns() {
    let node = |name: &'static str, keys, bytes, estimated| TreeNode {
        name: name.into(),
        keys,
        bytes,
        estimated,
        ..Default::default()
    };
    let response = TreeResponse {
        nodes: vec![
            node("pods/", 120_000, 300_000_000, true),
            node("a\x1b[2J", 1, 7, false),
        ],
        ..Default::default()
    };
    let expected = "  KEYS     SIZE  NAME\n120000  ~300 MB  pods/\n     1      7 B  a\\u{1b}[2J\n";
    assert_eq!(tree(&response), expected);
}

/// Fault: a value of another user moves the cursor or changes the title of the terminal.
#[test]
fn matches_are_highlighted_and_cannot_control_the_terminal() {
    let found = SearchMatch {
        kv: kv(b"config/web", 5, 1),
        in_key: Some(Excerpt {
            before: "config/".into(),
            found: "web".into(),
            ..Default::default()
        }),
        in_value: Some(Excerpt {
            before: "\x1b]0;title\x07\n".into(),
            found: "web".into(),
            after: " é".into(),
            offset: 11,
        }),
        ..Default::default()
    };
    let line = search_match(&found, false).unwrap();
    assert_eq!(line, "config/web: \\u{1b}]0;title\\u{7}\\nweb é\n");
    let line = search_match(&found, true).unwrap();
    assert!(line.starts_with("config/\x1b[1;31mweb\x1b[0m: "), "{line:?}");
}

#[test]
fn changes_show_the_changed_lines() {
    let lines = |second: &str| -> String {
        let lines = (0..20).map(|number| match number {
            1 => format!("{second}\n"),
            _ => format!("line {number}\n"),
        });
        lines.collect()
    };
    let mut change = Change {
        event: Some(Event {
            r#type: 0,
            kv: kv(b"a", 9, 2),
            prev_kv: kv(b"a", 5, 1),
        }),
        decoded: decoded(Format::Text, &lines("new")),
        prev_decoded: decoded(Format::Text, &lines("old")),
    };
    let body = "   line 0\n  -old\n  +new\n   line 2\n   line 3\n   line 4\n";
    assert_eq!(
        history_change(&change).unwrap(),
        format!("revision 9: changed a\n{body}")
    );
    assert_eq!(difference(&change).unwrap(), format!("changed a\n{body}"));
    change.decoded = decoded(Format::Binary, "");
    assert_eq!(difference(&change).unwrap(), "changed a\n  (binary value)\n");
}

#[test]
fn json_has_numbers_and_names_as_in_the_other_commands() {
    let response = TreeResponse {
        nodes: vec![TreeNode {
            name: "a/".into(),
            is_prefix: true,
            keys: 1 << 60,
            ..Default::default()
        }],
        ..Default::default()
    };
    let json = serde_json::to_string(&json("TreeResponse", &response).unwrap()).unwrap();
    assert_eq!(
        json,
        "{\"nodes\":[{\"name\":\"YS8=\",\"is_prefix\":true,\"keys\":1152921504606846976}]}"
    );
}

#[test]
fn rates_are_those_between_two_responses() {
    let overview = |uptime_us, succeeded| OverviewResponse {
        cluster_version: "3.7".into(),
        leader: 1,
        keys: 1000,
        members: vec![
            MemberOverview {
                id: 1,
                name: "m1".into(),
                status: Some(MemberStatus {
                    uptime_us,
                    db_in_use_bytes: 50,
                    db_quota_bytes: 200,
                    disk_free_bytes: 3,
                    disk_total_bytes: 4,
                    memory_bytes: 300_000_000,
                    connections: 12,
                    calls: vec![MethodCalls {
                        method: "Put".into(),
                        succeeded,
                        failed: 10,
                        total_us: succeeded * 1500,
                        ..Default::default()
                    }],
                    ..Default::default()
                }),
                ..Default::default()
            },
            MemberOverview {
                id: 0xab,
                error: "connection refused".into(),
                ..Default::default()
            },
        ],
        problems: vec![Problem {
            severity: problem::Severity::Critical as i32,
            description: "It is broken.".into(),
            advice: "Repair it.".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let text = top::render(&overview(5_000_000, 3000), Some(&overview(3_000_000, 1000)));
    let expected = "\
Version 3.7, 2 members, leader m1, revision 0, 1000 keys, 0 leases

MEMBER  STATE        LAG  STORE  DISK FREE  MEMORY  CLIENTS  REQ/S  ERR/S  LATENCY
m1      leader         0   25 %       75 %  300 MB       12   1000      0   1.5 ms
ab      unreachable

ab does not respond: connection refused

CRITICAL: It is broken.
  Repair it.
";
    assert_eq!(text, expected);
    assert!(top::render(&overview(1, 1), None).contains("        -"));
}
