//! The file `member/founding` of a data directory: a [`Record`] as JSON with a checksum.

use crate::files::error::At;
use crate::files::{self, Disk, Layout, json};
use crate::founding::Record;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// Returns the path of the file.
pub fn path(data_dir: &Path) -> PathBuf {
    Layout::new(data_dir, None).founding()
}

/// Reads the record. Returns `None` if there is no file, and [`ErrorKind::InvalidData`] if it is corrupt.
pub fn load(data_dir: &Path) -> io::Result<Option<Record>> {
    match fs::read(path(data_dir)) {
        Ok(bytes) => json::decode(&bytes).map(Some),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces the record durably. A crash leaves the previous record or this one.
#[cfg(test)]
pub(crate) fn save(data_dir: &Path, record: &Record) -> io::Result<()> {
    store(&Disk::default(), &Layout::new(data_dir, None), record).map_err(io::Error::other)
}

pub(crate) fn store(disk: &Disk, layout: &Layout, record: &Record) -> files::Result<()> {
    if !layout.member.exists() {
        disk.create_dir(&layout.member)?;
    }
    let path = layout.founding();
    disk.replace_file(&path, json::encode(record).at(&path)?.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::founding::{FoundingId, Stage};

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
        fs::write(dir.path().join("member/founding.unfinished"), STORED.repeat(2)).unwrap();
        assert_eq!(load(dir.path()).unwrap().as_ref(), Some(&record));
        record.revision = 9;
        save(dir.path(), &record).unwrap();
        assert_eq!(load(dir.path()).unwrap(), Some(record));
    }

    #[test]
    fn no_flipped_bit_changes_a_record_unnoticed() {
        let dir = tempfile::tempdir().unwrap();
        let record: Record = serde_json::from_str(STORED).unwrap();
        save(dir.path(), &record).unwrap();
        let intact = fs::read(path(dir.path())).unwrap();
        assert_eq!(serde_json::from_slice::<Record>(&intact).unwrap(), record);
        for at in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[at] ^= 1;
            fs::write(path(dir.path()), damaged).unwrap();
            assert!(
                !load(dir.path()).is_ok_and(|found| found.as_ref() != Some(&record)),
                "byte {at}"
            );
        }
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
