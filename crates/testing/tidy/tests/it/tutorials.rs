//! Programs of the tutorials.

use std::path::Path;

/// Fault: a program was added or renamed, and no tutorial leads to it.
#[test]
fn tutorials_link_to_all_their_programs() {
    let (mut programs, mut pages) = (Vec::new(), String::new());
    for file in crate::files() {
        let Ok(name) = file.strip_prefix("docs/apps") else {
            continue;
        };
        match name.extension().and_then(|extension| extension.to_str()) {
            Some("go" | "py" | "rs") => programs.push(name.to_owned()),
            Some("md") if name.parent() == Some(Path::new("")) => pages.extend(crate::read(&file)),
            _ => {}
        }
    }
    assert!(!programs.is_empty(), "the tutorials have no programs");
    for name in programs {
        let link = format!("]({})", name.display());
        assert!(pages.contains(&link), "no tutorial links to {}", name.display());
    }
}
