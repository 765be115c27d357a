//! The manual as web pages. They keep the names of their sources, so the links between them need no change.

use crate::{Page, version};
use std::borrow::Cow;

/// The path, the title and the body of each page.
pub(crate) const PAGES: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

/// The former path of each page that was renamed or merged, and the link to its contents. From `docs/book.toml`.
const REDIRECTS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/redirects.rs"));

/// A former path gets the new page itself, because a [`Page`] cannot redirect. The browser then also keeps the anchor.
pub(crate) fn find(name: &str) -> Option<Page> {
    let name = if name.is_empty() { "SUMMARY.md" } else { name };
    let moved_to = REDIRECTS
        .iter()
        .find(|(old, _)| *old == name)
        .map(|(_, link)| *link);
    let source = moved_to.map_or(Some(name), |link| link.split('#').next())?;
    let (_, title, body) = PAGES.iter().find(|(page, ..)| *page == source)?;
    let notice = moved_to
        .map(|link| format!(r#"<p>This page has moved to <a href="{link}">{link}</a>.</p>"#))
        .unwrap_or_default();
    let version = version();
    let console = "../".repeat(name.split('/').count());
    let page = format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title} · Quorate</title><link rel="icon" href="{console}{version}/icon.svg"><link rel="stylesheet" href="{console}{version}/style.css"></head>
<body class="manual"><nav><a href="{console}">Console</a> <a href="{console}docs/">Manual</a></nav><article role="main">{notice}{body}</article></body></html>"#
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
        assert!(page.contains("href=\"tutorials/locks.md\""));
        assert_eq!(page.matches("<li>").count(), page.matches("<li><a ").count());
    }

    /// Returns whether the page of a link is served, and has the link's section.
    fn leads_somewhere(link: &str) -> bool {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        crate::find(&format!("docs/{file}")).is_some_and(|page| {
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
                let base = if link.starts_with('#') { name } else { directory };
                let path = format!("{base}{link}").replace("tutorials/../", "");
                assert!(leads_somewhere(&path), "{name}: {link}");
            }
        }
    }

    /// Fault: a page or a heading is gone, but an installed program, alert or chart still sends operators to it.
    #[test]
    fn the_links_of_released_programs_still_work() {
        let links = include_str!("../released-links.txt").lines();
        let broken: Vec<&str> = links
            .filter(|link| !link.starts_with('#') && !leads_somewhere(link))
            .collect();
        assert!(broken.is_empty(), "{broken:?}");
        assert!(!leads_somewhere("nothing.md") && !leads_somewhere("emergency.md#nothing"));
    }

    #[test]
    fn a_merged_page_names_its_new_section() {
        let page = String::from_utf8(find("dev-cluster.md").unwrap().content.into_owned()).unwrap();
        assert!(page.contains("has moved to <a href=\"quick-start.md#run-a-test-cluster\">"));
        assert!(leads_somewhere("dev-cluster.md#take-a-lock"));
    }

    #[test]
    fn tutorials_link_to_their_programs_and_other_files_are_named() {
        let text = |name| String::from_utf8(find(name).unwrap().content.into_owned()).unwrap();
        assert!(text("tutorials/locks.md").contains("href=\"code/go/lock/main.go\""));
        assert!(text("tutorials/code/go/lock/main.go").contains("func main()"));
        assert!(text("reliability.md").contains("(docs/development/testing.md in the source tree)"));
    }
}
