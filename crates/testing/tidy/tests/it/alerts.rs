//! Alerts and their runbook.

use std::collections::BTreeSet;
use std::path::Path;

/// Address of the runbook, without the anchor.
const RUNBOOK: &str = "http://localhost:2379/console/docs/reference/alerts.md#";

fn read(path: &str) -> String {
    crate::read(Path::new(path)).expect("the file exists")
}

/// Fault: an alert wakes an operator, and nothing tells what to do.
#[test]
fn every_alert_links_to_its_runbook() {
    let rules = read("config/prometheus/alerts.yml");
    let page = read("docs/reference/alerts.md");
    let (_, runbook) = page
        .split_once("## When an alert fires")
        .expect("the page has a runbook");
    let entries: BTreeSet<&str> = runbook
        .lines()
        .filter_map(|line| line.strip_prefix("### "))
        .collect();
    let values = |key: &'static str| {
        rules
            .lines()
            .filter_map(move |line| line.trim().strip_prefix(key))
    };
    let alerts: Vec<&str> = values("- alert: ").collect();
    assert_eq!(alerts.iter().copied().collect::<BTreeSet<_>>(), entries);
    let links: Vec<&str> = values("runbook_url: ").collect();
    let expected: Vec<String> = alerts
        .iter()
        .map(|alert| format!("{RUNBOOK}{}", alert.to_lowercase()))
        .collect();
    assert_eq!(links, expected);
}

/// Fault: the chart has outdated alerts. It cannot link to them, because it is copied and packaged by itself.
#[test]
fn the_chart_has_a_copy_of_the_alerts() {
    let (original, copy) = (
        "config/prometheus/alerts.yml",
        "config/helm/quorate/files/alerts.yml",
    );
    assert!(read(original) == read(copy), "run: cp {original} {copy}");
}

/// Fault: a clone on Windows, or a copy of the chart's directory, lacks a file or has a dead link.
#[test]
fn the_chart_has_no_link_that_leaves_it() {
    let files = crate::files();
    let chart = Vec::from_iter(files.iter().filter(|file| file.starts_with("config/helm")));
    assert!(!chart.is_empty());
    for file in chart {
        let has_link = crate::read(file).is_some_and(|text| text.contains("](../"));
        assert!(
            !has_link && !crate::root().join(file).is_symlink(),
            "{}",
            file.display()
        );
    }
}
