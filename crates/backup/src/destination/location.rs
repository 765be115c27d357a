//! The address of a destination.

use crate::{Destination, Error, Result};
use object_store::local::LocalFileSystem;
use std::fmt;
use std::path::PathBuf;
use url::Url;

/// Place for backups: a directory, or a URL such as `s3://BUCKET/PATH`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Location {
    /// A directory.
    Directory(PathBuf),
    /// Cloud storage.
    Cloud(Url),
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Directory(path) => write!(f, "{}", path.display()),
            Location::Cloud(url) => write!(f, "{url}"),
        }
    }
}

impl Location {
    /// Parses a path or URL. For cloud storage, also checks the form of its environment variables.
    pub fn parse(text: &str) -> Result<Location> {
        if !text.contains("://") {
            return Ok(Location::Directory(text.into()));
        }
        let wrong = |reason: &str| {
            Error::Destination(format!(
                "{text}: {reason}; expected a directory, s3://BUCKET/PATH, gs://BUCKET/PATH or az://CONTAINER/PATH"
            ))
        };
        let url = Url::parse(text).map_err(|error| wrong(&error.to_string()))?;
        match url.scheme() {
            "file" => url
                .to_file_path()
                .map(Location::Directory)
                .map_err(|()| wrong("not a local file")),
            "s3" | "gs" | "az" if url.host_str().is_none_or(str::is_empty) => {
                Err(wrong("the bucket is missing"))
            }
            #[cfg(feature = "cloud")]
            "s3" | "gs" | "az" => crate::destination::cloud::check(&url).map(|()| Location::Cloud(url)),
            #[cfg(not(feature = "cloud"))]
            "s3" | "gs" | "az" => Err(wrong(
                "this build supports only directories; for cloud storage, build with `cargo build --release -p server -p utl`",
            )),
            _ => Err(wrong("unknown kind of storage")),
        }
    }

    /// Opens the destination. A directory must exist, because a missing one can be a disk that is not mounted. Sends no
    /// request to cloud storage.
    pub fn open(&self) -> Result<Destination> {
        match self {
            Location::Directory(path) => {
                if !path.is_dir() {
                    let reason = "is not a directory; create it, or mount its disk";
                    return Err(Error::Destination(format!("{} {reason}", path.display())));
                }
                let store = LocalFileSystem::new_with_prefix(path)?.with_fsync(true);
                Ok(Destination::in_directory(store, path.clone()))
            }
            #[cfg(feature = "cloud")]
            Location::Cloud(url) => crate::destination::cloud::open(url),
            #[cfg(not(feature = "cloud"))]
            Location::Cloud(_) => Err(Error::Destination(
                "this build supports only directories".to_owned(),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_paths_or_urls() {
        let parse = |text: &str| Location::parse(text).map_err(|error| error.to_string());
        assert_eq!(parse("/backup"), Ok(Location::Directory("/backup".into())));
        assert_eq!(parse("file:///a/b"), Ok(Location::Directory("/a/b".into())));
        for (text, reason) in [
            ("ftp://a/b", "unknown kind of storage"),
            ("s3:///a", "the bucket is missing"),
            ("s3://", "the bucket is missing"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(
                error.contains(reason) && error.contains("s3://BUCKET/PATH"),
                "{error}"
            );
        }
    }

    /// Fault: a disk that is not mounted fills the root file system with backups.
    #[test]
    fn a_missing_directory_is_not_created() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        let error = Location::Directory(missing.clone()).open().unwrap_err();
        assert!(error.to_string().contains("mount its disk"), "{error}");
        assert!(!missing.exists());
    }
}
