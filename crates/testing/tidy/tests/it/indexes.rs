//! The indexes of `crates/` and `scripts/` are complete.

use std::path::Path;

#[test]
fn every_crate_and_script_is_listed() {
    let crates = crate::read(Path::new("crates/README.md")).unwrap();
    let scripts = crate::read(Path::new("scripts/README.md")).unwrap();
    let mut missing = crate::files();
    missing.retain(|file| {
        let (index, entry) = match file.to_str().unwrap().split_once('/') {
            Some(("crates", rest)) => (&crates, rest.strip_suffix("/Cargo.toml")),
            // A package of Python modules has one entry.
            Some(("scripts", rest)) if rest != "README.md" => (
                &scripts,
                Some(rest.match_indices('/').nth(1).map_or(rest, |(at, _)| &rest[..at])),
            ),
            _ => return false,
        };
        entry.is_some_and(|entry| !index.contains(&format!("]({entry})")))
    });
    assert!(missing.is_empty(), "not in their folder's README.md: {missing:?}");
}
