//! The authors, exports and setup folders of each release still work.

use compatibility::files::{authors, exports, setup};
use compatibility::{Build, recorded};
use std::path::PathBuf;
use std::process::Command;

fn files(name: &str) -> Vec<PathBuf> {
    let files = recorded(name);
    let oldest = compatibility::releases_dir().join("e0a25490").join(name);
    assert!(files.contains(&oldest), "{files:?}");
    files
}

#[tokio::test]
async fn members_remember_the_authors() {
    for file in files(authors::FILE) {
        authors::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn exports_are_imported() {
    for file in exports::FILES.into_iter().flat_map(files) {
        exports::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn setup_folders_can_be_used_and_extended() {
    for file in files(setup::FILE) {
        setup::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn a_lost_author_file_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let repack = "tar xzf \"$0\" && rm authors/member/authors && tar czf authors.tar.gz authors";
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{repack} && cp \"${{0%.tar.gz}}.json\" .")]);
    let status = shell.arg(&files(authors::FILE)[0]).current_dir(&dir).status();
    assert!(status.unwrap().success());
    let checked = authors::check(&Build::current(), &dir.path().join(authors::FILE)).await;
    let error = checked.unwrap_err().to_string();
    assert!(error.contains("the authors are unknown"), "{error}");
}

#[tokio::test]
async fn a_changed_value_of_an_export_is_noticed() {
    let file = tempfile::Builder::new().suffix(".json").tempfile().unwrap();
    let text = std::fs::read_to_string(&files(exports::FILES[0])[0]).unwrap();
    std::fs::write(&file, text.replace("\"010\"", "\"8\"")).unwrap();
    let error = exports::check(&Build::current(), file.path()).await.unwrap_err();
    assert!(error.to_string().contains("differ"), "{error}");
}
