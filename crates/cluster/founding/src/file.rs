//! The file `member/founding` of a data directory: a [`Record`] as JSON.

use crate::Record;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use support::fs::sync_dir;

/// Returns the path of the file.
pub fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("member/founding")
}

/// Reads the record. Returns `None` if there is no file, and [`ErrorKind::InvalidData`] if it is corrupt.
pub fn load(data_dir: &Path) -> io::Result<Option<Record>> {
    match fs::read(path(data_dir)) {
        Ok(json) => serde_json::from_slice(&json)
            .map(Some)
            .map_err(|error| io::Error::new(ErrorKind::InvalidData, error)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces the record durably. A crash leaves the previous record or this one.
pub fn save(data_dir: &Path, record: &Record) -> io::Result<()> {
    let member = data_dir.join("member");
    if !member.exists() {
        DirBuilder::new().mode(0o700).create(&member)?;
        sync_dir(data_dir)?;
    }
    let unfinished = member.join("founding.tmp");
    let mut file = File::create(&unfinished)?;
    file.write_all(&serde_json::to_vec(record)?)?;
    file.sync_all()?;
    fs::rename(&unfinished, path(data_dir))?;
    sync_dir(&member)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FoundingId, Stage};

    /// Later versions must read this text.
    const STORED: &str = r#"{"cluster":1,"member":2,"directory":18446744073709551615,
        "stage":"000000000000000100000000000000ff","revision":1,"has_history":true,"directories":{"3":4},
        "voters":{"2":["http://a:1"]},"promised":{"round":1,"directory":4},
        "accepted":{"ballot":{"round":1,"directory":4},"id":"000000000000000100000000000000ff","founders":{"3":4}}}"#;

    #[test]
    fn a_record_survives_an_interrupted_save() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(load(dir.path()).unwrap(), None);
        let mut record: Record = serde_json::from_str(STORED).unwrap();
        assert_eq!(record.stage, Stage::Identified(FoundingId((1 << 64) + 255)));
        save(dir.path(), &record).unwrap();
        fs::write(dir.path().join("member/founding.tmp"), STORED.repeat(2)).unwrap();
        assert_eq!(load(dir.path()).unwrap().as_ref(), Some(&record));
        record.revision = 9;
        save(dir.path(), &record).unwrap();
        assert_eq!(load(dir.path()).unwrap(), Some(record));
    }

    #[test]
    fn a_truncated_file_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("member")).unwrap();
        for length in [0, 1, STORED.len() - 1] {
            fs::write(path(dir.path()), &STORED[..length]).unwrap();
            assert_eq!(load(dir.path()).unwrap_err().kind(), ErrorKind::InvalidData);
        }
    }
}
