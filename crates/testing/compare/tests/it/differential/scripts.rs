//! Text format of histories.

use compare::differential::{ApiVersion, generate, read_script, write_script};

/// Fault: a script in a report cannot be played again.
#[test]
fn a_formatted_history_is_parsed_unchanged() {
    for seed in 0..20 {
        let history = generate(seed, 200, ApiVersion::V37);
        let script = write_script(&history);
        let read = read_script(&script).unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
        assert_eq!(write_script(&read), script, "seed {seed}");
    }
}

#[test]
fn the_same_seed_generates_the_same_history() {
    let twice = [0, 1].map(|_| write_script(&generate(7, 300, ApiVersion::V37)));
    assert_eq!(twice[0], twice[1]);
    assert_ne!(twice[0], write_script(&generate(8, 300, ApiVersion::V37)));
}

#[test]
fn comments_are_skipped_and_mistakes_are_named() {
    let history =
        read_script("# a comment\n\nKV/Put @alice key:\"a\",value:\"1\"\nAuth/AuthEnable\n").unwrap();
    assert_eq!(history.len(), 2);
    assert_eq!(history[0].user.as_deref(), Some("alice"));
    let error = read_script("KV/Get key:\"a\"").unwrap_err();
    assert!(format!("{error:#}").contains("no method \"KV/Get\""), "{error:#}");
    let error = read_script("KV/Put\nKV/Put colour:\"red\"").unwrap_err();
    assert!(format!("{error:#}").contains("line 2"), "{error:#}");
}

/// Fault: an older version receives requests that it does not support, or too few others.
#[test]
fn histories_for_an_older_version_omit_unsupported_requests() {
    let all = write_script(&generate(3, 2000, ApiVersion::V37));
    let some = write_script(&generate(3, 2000, ApiVersion::V34));
    assert!(all.contains("KV/RangeStream") && !some.contains("KV/RangeStream"));
    for name in [
        "KV/Range",
        "KV/Put",
        "KV/DeleteRange",
        "KV/Txn",
        "HashKV",
        "limit:",
        "sort_target:",
    ] {
        assert!(some.contains(name), "{name}");
    }
}
