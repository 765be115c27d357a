//! The manual as web pages. They keep the names of their sources, so the links between them need no change.

use crate::{Page, version};
use std::borrow::Cow;

/// The name and the body of each page.
pub(crate) const PAGES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

pub(crate) fn find(name: &str) -> Option<Page> {
    let name = if name.is_empty() { "SUMMARY.md" } else { name };
    let (name, body) = PAGES.iter().find(|(page, _)| *page == name)?;
    let version = version();
    let page = format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{name} · Quorate</title><link rel="icon" href="../{version}/icon.svg"><link rel="stylesheet" href="../{version}/style.css"></head>
<body class="manual"><nav><a href="../">Console</a> <a href="./">Manual</a></nav><article role="main">{body}</article></body></html>"#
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
    fn every_link_between_the_pages_finds_its_section() {
        assert!(crate::find("docs/").is_some() && crate::find("docs/emergency.md").is_some());
        for (name, body) in PAGES {
            let links = body
                .split("href=\"")
                .skip(1)
                .map(|rest| rest.split('"').next().unwrap());
            for link in links.filter(|link| !link.starts_with("https:")) {
                let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
                let page = find(if file.is_empty() { name } else { file }).expect(link);
                let has_section =
                    String::from_utf8_lossy(&page.content).contains(&format!("id=\"{anchor}\""));
                assert!(anchor.is_empty() || has_section, "{name}: {link}");
            }
        }
    }
}
