//! The manual as web pages. They keep the names of their sources, so the links between them need no change.

use crate::ui::{Page, version};
use std::borrow::Cow;

/// The path, the title and the body of each page.
pub(crate) const PAGES: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

pub(crate) fn find(name: &str) -> Option<Page> {
    let name = if name.is_empty() { "SUMMARY.md" } else { name };
    let (_, title, body) = PAGES.iter().find(|(page, ..)| *page == name)?;
    let version = version();
    let console = "../".repeat(name.split('/').count());
    let page = format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title} · Quorate</title><link rel="icon" href="{console}{version}/icon.svg"><link rel="stylesheet" href="{console}{version}/style.css"></head>
<body class="manual"><nav><a href="{console}">Console</a> <a href="{console}docs/">Manual</a></nav><article role="main">{body}</article></body></html>"#
    );
    Some(Page {
        content_type: "text/html; charset=utf-8",
        content: Cow::Owned(page.into_bytes()),
        is_immutable: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_front_page_has_a_title_and_links_every_entry() {
        let page = String::from_utf8(find("").unwrap().content.into_owned()).unwrap();
        assert!(page.contains("<title>Manual · Quorate</title>"));
        assert!(page.contains("href=\"apps/locks.md\""));
        assert_eq!(page.matches("<li>").count(), page.matches("<li><a ").count());
    }

    /// Returns whether the page of a link is served, and has the link's section.
    fn leads_somewhere(link: &str) -> bool {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        crate::ui::find(&format!("docs/{file}")).is_some_and(|page| {
            anchor.is_empty() || String::from_utf8_lossy(&page.content).contains(&format!("id=\"{anchor}\""))
        })
    }

    #[test]
    fn every_link_between_the_pages_finds_its_section() {
        for (name, _, body) in PAGES {
            let links = body
                .split("href=\"")
                .skip(1)
                .map(|rest| rest.split('"').next().unwrap());
            for link in links.filter(|link| !link.contains("://")) {
                let directory = &name[..name.find('/').map_or(0, |slash| slash + 1)];
                let path = match link.strip_prefix("../") {
                    Some(outside) => outside.to_owned(),
                    None if link.starts_with('#') => format!("{name}{link}"),
                    None => format!("{directory}{link}"),
                };
                assert!(leads_somewhere(&path), "{name}: {link}");
            }
        }
        assert!(!leads_somewhere("nothing.md") && !leads_somewhere("recover/outage.md#nothing"));
    }

    #[test]
    fn tutorials_link_to_their_programs_and_other_files_are_named() {
        let text = |name| String::from_utf8(find(name).unwrap().content.into_owned()).unwrap();
        assert!(text("apps/locks.md").contains("href=\"code/go/lock/main.go\""));
        assert!(text("apps/code/go/lock/main.go").contains("func main()"));
        assert!(text("about/guarantees.md").contains("(docs/development/testing.md in the source tree)"));
    }
}
