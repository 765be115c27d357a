//! The authors, tokens, compaction records, exports and setup folders of each release still work.

use compare::compatibility::files::{authors, changes, compactions, exports, setup, tokens};
use compare::compatibility::{Build, recorded};
use std::path::PathBuf;
use std::process::Command;

fn files(name: &str) -> Vec<PathBuf> {
    let files = recorded(name);
    let is_new = [compactions::FILE, tokens::FILE].contains(&name);
    for release in &["e0a25490", "8b7e0fdd", "0.7.0"][usize::from(is_new)..] {
        let file = compare::compatibility::releases_dir().join(release).join(name);
        assert!(files.contains(&file), "{files:?}");
    }
    files
}

/// Returns a directory with the files of a record, after a shell command has changed the unpacked archive.
fn damaged(name: &str, command: &str) -> tempfile::TempDir {
    let (dir, stem) = (tempfile::tempdir().unwrap(), name.trim_end_matches(".tar.gz"));
    let script =
        format!(r#"cp "${{0%.tar.gz}}".* . && tar xzf {name} && {command} && tar czf {name} {stem}"#);
    let mut shell = Command::new("sh");
    let status = shell
        .args(["-c", &script])
        .arg(&files(name)[0])
        .current_dir(&dir)
        .status();
    assert!(status.unwrap().success());
    dir
}

#[tokio::test]
async fn clients_stay_logged_in() {
    for file in files(tokens::FILE) {
        tokens::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn members_remember_their_compactions() {
    for file in files(compactions::FILE) {
        compactions::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn a_lost_token_file_is_noticed() {
    let dir = damaged(tokens::FILE, "rm tokens/member/tokens");
    let checked = tokens::check(&Build::current(), &dir.path().join(tokens::FILE)).await;
    let error = checked.unwrap_err().to_string();
    assert!(error.contains("the valid token"), "{error}");
}

#[tokio::test]
async fn unreadable_ages_are_noticed() {
    let dir = damaged(
        compactions::FILE,
        "echo >>compactions/rocksdb/member/history-ages",
    );
    let checked = compactions::check(&Build::current(), &dir.path().join(compactions::FILE)).await;
    let error = checked.unwrap_err().to_string();
    assert!(error.contains("the ages of the history are lost"), "{error}");
}

#[tokio::test]
async fn members_remember_the_authors() {
    for file in files(authors::FILE) {
        authors::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn members_remember_which_revisions_are_one_change() {
    let dir = tempfile::tempdir().unwrap();
    changes::record(&Build::current(), dir.path()).await.unwrap();
    for file in recorded(changes::FILE)
        .into_iter()
        .chain([dir.path().join(changes::FILE)])
    {
        changes::check(&Build::current(), &file).await.unwrap();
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
    let dir = damaged(authors::FILE, "rm authors/member/authors");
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
