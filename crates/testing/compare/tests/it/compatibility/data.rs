//! The data of each release opens, and has its whole content.

use compare::compatibility::{Build, data, recorded};

/// Checks this file of all releases, among which must be `oldest` and all later ones of [`RELEASES`].
async fn check(name: &str, oldest: &str) {
    const RELEASES: [&str; 11] = [
        "ccdf7bc", "2679cb8", "5c7bd85", "0115238", "12cd78f4", "0.3.0", "66047f99", "2c35b779", "e0a25490",
        "8b7e0fdd", "0.7.0",
    ];
    let files = recorded(&format!("{name}.tar.gz"));
    for release in RELEASES.into_iter().skip_while(|release| *release != oldest) {
        assert!(
            files
                .iter()
                .any(|file| file.with_file_name("").ends_with(release)),
            "{release} has no {name}"
        );
    }
    for file in files {
        data::check(&Build::current(), &file).await.unwrap();
    }
}

#[tokio::test]
async fn rocksdb_directories_open() {
    check("rocksdb", "ccdf7bc").await;
}

#[tokio::test]
async fn fjall_directories_open() {
    check("fjall", "ccdf7bc").await;
}

#[tokio::test]
async fn snapshots_are_restored() {
    check("snapshot", "ccdf7bc").await;
}

#[tokio::test]
async fn backups_are_restored() {
    check("backup", "5c7bd85").await;
    check("encrypted-backup", "5c7bd85").await;
}

#[tokio::test]
async fn a_missing_version_of_a_key_is_noticed() {
    let (dir, file) = (tempfile::tempdir().unwrap(), &recorded("rocksdb.tar.gz")[0]);
    let copy = dir.path().join("rocksdb.tar.gz");
    std::fs::copy(file, &copy).unwrap();
    let content = std::fs::read_to_string(file.with_file_name(data::CONTENT)).unwrap();
    let content = content.replacen("\nDelete ", "\nPut \"lost\"\nDelete ", 1);
    std::fs::write(dir.path().join(data::CONTENT), content).unwrap();
    let error = format!("{:#}", data::check(&Build::current(), &copy).await.unwrap_err());
    assert!(
        error.contains("the content differs") && error.contains("lost"),
        "{error}"
    );
}
