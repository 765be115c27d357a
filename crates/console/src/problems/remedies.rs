//! The remedy for each kind of problem. It is quoted from the runbooks in the manual, so that the two cannot disagree.

use super::kinds;
use crate::pb::finding::Kind;

const RUNBOOKS: &str = include_str!("../../../../docs/reference/alerts.md");

/// Returns the next steps, and a line with the section of the manual.
pub(super) fn advice(kind: Kind) -> String {
    let advice = kinds::of(kind)
        .runbook
        .and_then(|alert| from_runbook(RUNBOOKS, alert));
    advice.unwrap_or_else(|| "Check its log.\nSee docs/recover/troubleshooting.md".to_owned())
}

/// Returns the paragraph of an alert's runbook that says what to do, on one line. The next line names the section that the
/// paragraph's final "See" links to, or else the runbook itself.
fn from_runbook(page: &str, alert: &str) -> Option<String> {
    let mut sections = page.split("\n### ");
    let runbook = sections.find(|section| section.lines().next() == Some(alert))?;
    let (_, rest) = runbook.split_once("**What to do:** ")?;
    let lines: Vec<&str> = rest.lines().take_while(|line| !line.is_empty()).collect();
    let paragraph = lines.join(" ");
    let Some((steps, link)) = paragraph.split_once(" See [") else {
        return Some(format!(
            "{paragraph}\nSee docs/reference/alerts.md#{}",
            alert.to_lowercase()
        ));
    };
    let (_, section) = link.strip_suffix(").")?.split_once("](../")?;
    Some(format!("{steps}\nSee docs/{section}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn read(path: &str) -> String {
        std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    #[test]
    fn the_advice_is_one_paragraph_of_the_runbook() {
        let page = "\n### Silent\n\nNo advice.\n\n### SlowDisk\n\nA cause.\n\n**What to do:** Check\nthe disk.\n\nDetails.\n\
                    \n### Slow\n\n**What to do:** Wait. See\n[Waiting](../recover/other.md#waiting).\n";
        assert_eq!(from_runbook(page, "Silent"), None);
        assert_eq!(
            from_runbook(page, "SlowDisk").unwrap(),
            "Check the disk.\nSee docs/reference/alerts.md#slowdisk"
        );
        assert_eq!(
            from_runbook(page, "Slow").unwrap(),
            "Wait.\nSee docs/recover/other.md#waiting"
        );
    }

    /// Fault: the console is silent about the cause of an alert, or a problem has no alert.
    #[test]
    fn problems_alerts_and_the_manual_agree() {
        let rules = read("config/prometheus/alerts.yml");
        let mut covered = BTreeSet::new();
        for kind in Kind::all() {
            let name = kind.as_str_name().to_lowercase();
            let row = RUNBOOKS
                .lines()
                .find(|line| line.starts_with(&format!("| `{name}` |")))
                .expect(&name);
            covered.extend(row.split('|').nth(3).unwrap().split(',').map(str::trim));
            let advice = advice(kind);
            assert!(!advice.contains("]("), "a terminal cannot show a link: {advice}");
            let (file, anchor) = advice
                .rsplit_once("See ")
                .unwrap()
                .1
                .split_once('#')
                .expect(&name);
            let text = read(file);
            assert!(
                text.to_lowercase()
                    .replace(',', "")
                    .replace(' ', "-")
                    .contains(&format!("#-{anchor}\n")),
                "{advice}"
            );
        }
        assert_eq!(
            covered,
            rules
                .lines()
                .filter_map(|line| line.trim().strip_prefix("- alert: "))
                .collect()
        );
        for selector in rules.split("quorate_problem{kind=\"").skip(1) {
            let name = selector.split('"').next().unwrap();
            assert!(Kind::from_str_name(&name.to_uppercase()).is_some(), "{name}");
        }
    }
}
