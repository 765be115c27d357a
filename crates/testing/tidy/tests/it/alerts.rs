//! Alerts and their runbook.

use std::collections::BTreeSet;
use std::path::Path;

/// Address of the runbook, without the anchor.
const RUNBOOK: &str = "http://localhost:2379/console/docs/monitoring.md#";

fn read(path: &str) -> String {
    crate::read(Path::new(path)).expect("the file exists")
}

/// Fault: an alert wakes an operator, and nothing tells what to do.
#[test]
fn every_alert_links_to_its_runbook() {
    let rules = read("config/prometheus/alerts.yml");
    let page = read("docs/monitoring.md");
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
