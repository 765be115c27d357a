//! Links between the pages of the documentation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// Paths that unit tests use as input.
const INVENTED: [&str; 3] = [
    "docs/a.md",
    "docs/recover/other.md",
    "docs/reference/alerts.md#slowdisk",
];

/// Links and anchors of a page.
struct Page {
    /// Targets of its links, with their line numbers.
    links: Vec<(usize, String)>,
    /// Anchors of its headings.
    anchors: BTreeSet<String>,
}

/// Fault: a page was renamed or removed, or a heading changed, and a link to it is broken.
#[test]
fn links_between_pages_are_valid() {
    let pages = pages();
    let mut wrong = Vec::new();
    for (file, page) in &pages {
        for (line, link) in &page.links {
            if let Err(fault) = check(file, link, &pages) {
                wrong.push(format!("{}:{line}: {link} {fault}", file.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Fault: a new page is missing in SUMMARY.md, and therefore on the documentation site.
#[test]
fn the_summary_lists_every_page() {
    let pages = pages();
    let summary = &pages[Path::new("docs/SUMMARY.md")];
    let listed: BTreeSet<PathBuf> = summary
        .links
        .iter()
        .map(|(_, link)| Path::new("docs").join(link))
        .collect();
    let missing: Vec<String> = pages
        .keys()
        .filter(|file| file.starts_with("docs") && !file.ends_with("SUMMARY.md") && !listed.contains(*file))
        .map(|file| file.display().to_string())
        .collect();
    assert!(
        missing.is_empty(),
        "not in docs/SUMMARY.md: {}",
        missing.join(", ")
    );
}

/// Fault: a message, an alert, a script or a comment names a page or a section that the manual doesn't have.
#[test]
fn references_to_the_manual_are_valid() {
    let pages = pages();
    let is_in_path = |letter: char| letter.is_ascii_alphanumeric() || "/.#-_".contains(letter);
    let (mut wrong, mut checked) = (Vec::new(), 0);
    for file in crate::files() {
        let text = crate::read(&file).unwrap_or_default();
        for (at, _) in text.match_indices("docs/") {
            let path = text[at..].split(|letter| !is_in_path(letter)).next().unwrap();
            let path = path.trim_end_matches('.');
            if !path.contains(".md") || INVENTED.iter().any(|name| path.starts_with(name)) {
                continue;
            }
            checked += 1;
            if let Err(fault) = check(Path::new("README.md"), path, &pages) {
                wrong.push(format!("{}: {path} {fault}", file.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(checked > 100, "only {checked} references were found");
}

fn check(file: &Path, link: &str, pages: &BTreeMap<PathBuf, Page>) -> Result<(), &'static str> {
    // Links to other sites, such as "https:" and "mailto:", are not checked.
    if link.contains(':') {
        return Ok(());
    }
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() {
        file.to_owned()
    } else {
        resolve(file, path).ok_or("leaves the repository")?
    };
    if !crate::root().join(&target).exists() {
        return Err("does not exist");
    }
    if file.starts_with("docs") && !target.starts_with("docs") {
        return Err("is not on the documentation site: name the file without a link");
    }
    match pages.get(&target) {
        Some(page) if !anchor.is_empty() && !page.anchors.contains(anchor) => Err("has no such heading"),
        _ => Ok(()),
    }
}

/// Resolves a relative link of `file`, from the repository's root. `None` if it leads out of the repository.
fn resolve(file: &Path, link: &str) -> Option<PathBuf> {
    let mut target = file.parent()?.to_owned();
    for component in Path::new(link).components() {
        match component {
            Component::Normal(name) => target.push(name),
            Component::CurDir => {}
            Component::ParentDir if target.pop() => {}
            _ => return None,
        }
    }
    Some(target)
}

fn pages() -> BTreeMap<PathBuf, Page> {
    let files = crate::files();
    let pages = files
        .into_iter()
        .filter(|file| file.extension().is_some_and(|extension| extension == "md"));
    pages
        .filter_map(|file| Some((file.clone(), parse(&crate::read(&file)?))))
        .collect()
}

fn parse(text: &str) -> Page {
    let mut page = Page {
        links: Vec::new(),
        anchors: BTreeSet::new(),
    };
    let mut in_code = false;
    for (number, line) in text.lines().enumerate() {
        if line.trim_start().starts_with("```") {
            in_code = !in_code;
        } else if !in_code {
            let title = line.trim_start_matches('#');
            if title.len() < line.len() && title.starts_with(' ') {
                page.add_heading(title.trim());
            }
            let prose: String = line.split('`').step_by(2).collect();
            let links = prose
                .split("](")
                .skip(1)
                .filter_map(|rest| rest.split(')').next());
            page.links.extend(links.map(|link| (number + 1, link.to_owned())));
        }
    }
    page
}

impl Page {
    /// Adds the anchor that GitHub and mdBook generate for a heading. The second heading with the same text gets the
    /// suffix `-1`.
    fn add_heading(&mut self, title: &str) {
        let kept = title
            .chars()
            .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
        let anchor: String = kept
            .flat_map(char::to_lowercase)
            .map(|c| if c == ' ' { '-' } else { c })
            .collect();
        let numbered = (1..).map(|n| format!("{anchor}-{n}"));
        let mut names = std::iter::once(anchor.clone()).chain(numbered);
        if let Some(free) = names.find(|name| !self.anchors.contains(name)) {
            self.anchors.insert(free);
        }
    }
}
