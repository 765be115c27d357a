//! Rankings and samples, compared with exact counts.

use node::attribution::{Load, LoadBug, Sampler, Source, Usage, fold_prefixes, sum_rows, top_rows};
use std::collections::BTreeMap;
use std::time::Duration;
use support::SplitMix64;

fn request(read_bytes: u64) -> Usage {
    Usage {
        requests: 1,
        read_bytes,
        ..Usage::default()
    }
}

/// Among a flood of names, many are busy at first, one becomes busy later, and one sends rare large requests.
fn check_rankings() {
    let (mut load, mut random) = (Load::default(), SplitMix64(1));
    let mut exact: BTreeMap<String, [f64; 2]> = BTreeMap::new();
    for step in 0..100_000 {
        let (name, bytes) = match step {
            ..20_000 => (format!("early{}", random.below(200)), 10),
            _ if random.one_in(20) => ("late".into(), 10),
            _ if random.one_in(5000) => ("large".into(), 1 << 20),
            _ => (step.to_string(), 10),
        };
        load.add(Source::User(&name), b"", request(bytes), 1);
        let counts = exact.entry(name).or_default();
        *counts = [counts[0] + 1.0, counts[1] + bytes as f64];
        if step == 90_000 {
            load.end_window(Duration::ZERO);
        }
    }
    let rows = sum_rows(load.report(true, Duration::ZERO).users);
    assert!(rows.len() < 2000);
    let totals = [0, 1].map(|figure| exact.values().map(|counts| counts[figure]).sum::<f64>());
    for (name, truth) in exact {
        let row = rows.binary_search_by(|row| row.name[..].cmp(name.as_bytes()));
        let counted = row.map_or([0.0; 2], |row| [rows[row].requests, rows[row].read_bytes]);
        for figure in [0, 1] {
            assert!(
                (0.0..totals[figure] / 100.0).contains(&(truth[figure] - counted[figure])),
                "{name}"
            );
        }
    }
    assert_eq!(
        Vec::from_iter(top_rows(rows, 1).into_iter().map(|row| row.name)),
        ["late", "large"]
    );
}

/// A million distinct keys under two prefixes, and ten large lists.
fn check_samples() {
    let (mut load, sampler, mut random) = (Load::default(), Sampler::default(), SplitMix64(2));
    let mut samples = 0;
    for step in 0..1_000_000 {
        let (name, usage) = match step % 100_000 {
            7 => ("lists", request(8 << 20)),
            _ => (["a", "b", "b", "b"][step % 4], request(100)),
        };
        if let Some(weight) = sampler.weight(usage, random.next() as u32) {
            load.add(
                Source::User(name),
                format!("/{name}/{step}/key").as_bytes(),
                usage,
                weight,
            );
            samples += 1;
        }
    }
    assert!(samples < 5000);
    let rows = sum_rows(load.report(true, Duration::ZERO).prefixes);
    for (prefix, truth) in [("/a/", 250_000.0), ("/b/", 750_000.0), ("/lists/", 10.0)] {
        let row = rows.iter().find(|row| row.name == prefix).unwrap();
        assert!((row.requests / truth - 1.0).abs() < 0.15, "{row:?}");
    }
    sampler.end_window();
    sampler.end_window();
    assert_eq!(
        sampler.weight(request(1), u32::MAX),
        Some(1),
        "an idle member counts everything"
    );
}

#[test]
fn rankings_stay_small_and_never_count_too_much() {
    check_rankings();
}

#[test]
fn a_few_samples_estimate_a_million_requests() {
    check_samples();
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, LoadBug, || {
    std::panic::catch_unwind(check_samples).is_err() || std::panic::catch_unwind(check_rankings).is_err()
});

#[test]
fn rates_name_the_longest_prefix_and_forget_old_windows() {
    let mut load = Load::default();
    load.add(Source::User("ada"), b"/old/key", request(0), 1000);
    load.end_window(Duration::from_secs(10));
    for (key, weight) in [
        ("/app/config/a/x", 60),
        ("/app/config/b/x", 40),
        ("flat", 20),
        ("flat2", 20),
    ] {
        load.add(Source::User("ada"), key.as_bytes(), request(0), weight);
    }
    load.end_window(Duration::from_secs(20));
    let rows = top_rows(
        fold_prefixes(&sum_rows(load.report(false, Duration::from_secs(30)).prefixes)),
        10,
    );
    let rows = Vec::from_iter(
        rows.iter()
            .map(|row| format!("{} {}", row.name.escape_ascii(), row.requests)),
    );
    assert_eq!(
        rows,
        [
            "/app/config/ 5",
            "/app/config/a/ 3",
            "/app/config/b/ 2",
            "flat 1",
            "flat2 1"
        ]
    );
}

/// Fault: a busy prefix is split into its keys, and ranks below a quiet one.
#[test]
fn keys_without_a_slash_have_prefixes_too() {
    let ranked = |keys: &[String]| {
        let mut load = Load::default();
        load.add(Source::User("ada"), b"config/web/timeout", request(0), 3);
        for key in keys {
            load.add(Source::User("ada"), key.as_bytes(), request(0), 2);
        }
        let rows = fold_prefixes(&sum_rows(load.report(true, Duration::ZERO).prefixes));
        let row =
            |row: &node::attribution::pb::LoadRow| format!("{} {}", row.name.escape_ascii(), row.requests);
        Vec::from_iter(top_rows(rows, 2).iter().map(row))
    };
    for (prefix, suffix) in [
        ("session:", ""),
        ("session:", "/data"),
        ("a.b.", ""),
        ("job_", ""),
        ("job-", ""),
    ] {
        let keys = Vec::from_iter((0..60).map(|number| format!("{prefix}{number}{suffix}")));
        assert_eq!(ranked(&keys), [&format!("{prefix} 120"), "config/web/ 3"]);
    }
    for (key, row) in [("feature-flags", "feature-flags 4"), ("a:", "a: 4"), ("\0", " 4")] {
        assert_eq!(ranked(&[key.into(), key.into()]), [row, "config/web/ 3"]);
    }
}
