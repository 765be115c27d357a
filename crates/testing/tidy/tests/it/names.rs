//! Source files and functions that the documentation names.

use std::path::{Path, PathBuf};

/// Fault: a file was renamed or removed, and a page still sends readers to it.
#[test]
fn pages_name_existing_source_files() {
    let files = crate::files();
    let mut wrong = Vec::new();
    for page in files.iter().filter(|file| is_page(file)) {
        let text = crate::read(page).unwrap_or_default();
        let spans = text.split('`').skip(1).step_by(2);
        let sources = spans.filter(|span| is_source(span));
        wrong.extend(
            sources
                .filter(|source| find(&files, source).is_none())
                .map(|source| format!("{}: there is no file {source}", page.display())),
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Fault: a function was renamed or moved, and ARCHITECTURE.md still follows a request through its old place.
#[test]
fn the_architecture_names_existing_functions() {
    let files = crate::files();
    let page = crate::read(Path::new("docs/ARCHITECTURE.md")).expect("the page exists");
    let (_, lives) = page
        .split_once("### Life of a put")
        .expect("the page follows a put");
    let (lives, _) = lives.split_once("\n## ").expect("another section follows");
    let (mut source, mut wrong, mut checked) = (None, Vec::new(), 0);
    for span in lives.split('`').skip(1).step_by(2) {
        if is_source(span) {
            let text = find(&files, span).and_then(|file| crate::read(&file));
            source = Some((span, text.unwrap_or_default()));
        } else if let Some((name, text)) = &source {
            checked += 1;
            if !text.contains(&format!("fn {span}(")) && !text.contains(&format!("fn {span}<")) {
                wrong.push(format!("{name} has no function {span}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(checked > 30, "only {checked} functions were found on the page");
}

fn is_page(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "md")
}

/// Returns whether a code span is the path of a Rust file.
fn is_source(span: &str) -> bool {
    span.ends_with(".rs") && span.contains('/') && !span.contains(char::is_whitespace)
}

/// Returns the file with this path, which can be relative to any directory of the repository.
fn find(files: &[PathBuf], path: &str) -> Option<PathBuf> {
    files.iter().find(|file| file.ends_with(path)).cloned()
}
