//! Log rotation with the rules and file names of lumberjack, which implements `--enable-log-rotation` in etcd.

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::Value;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, SystemTime};
use support::SettingsError;

/// Maximum file size if `maxsize` is 0.
const DEFAULT_BYTES: u64 = 100 << 20;
const MEGABYTE: u64 = 1 << 20;
const DAY: Duration = Duration::from_secs(24 * 3600);
/// Format of the rotation time in a file name: `etcd-2026-11-22T12-00-00.000.log`.
const TIMESTAMP_FORMAT: &str = "%Y-%m-%dT%H-%M-%S%.3f";

/// Rules for rotating a file and for keeping old ones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rotation {
    bytes_max: u64,
    /// Age above which old files are deleted. Zero: never.
    age_max: Duration,
    /// Number of old files to keep. 0: all.
    backups_max: usize,
    local_time: bool,
    compress: bool,
}

impl Rotation {
    /// Rotates at a size, and keeps a number of old files. 0 means 100 MB, and all files.
    pub fn by_size(megabytes: u64, backups_max: usize) -> Rotation {
        Rotation {
            bytes_max: match megabytes {
                0 => DEFAULT_BYTES,
                megabytes => megabytes.saturating_mul(MEGABYTE),
            },
            age_max: Duration::ZERO,
            backups_max,
            local_time: false,
            compress: false,
        }
    }

    /// Parses `--log-rotation-config-json`. As in Go, keys are case-insensitive, and unknown keys are ignored.
    pub fn parse(json: &str) -> Result<Rotation, SettingsError> {
        let value: Value = serde_json::from_str(json)
            .map_err(|error| SettingsError(format!("improperly formatted log rotation config: {error}")))?;
        let invalid = |what: String| SettingsError(format!("invalid log rotation config: {what}"));
        let Value::Object(members) = &value else {
            return Err(invalid("it must be an object".to_owned()));
        };
        let find = |key: &str| {
            let member = members.iter().find(|(name, _)| name.eq_ignore_ascii_case(key));
            member.map(|(_, value)| value).filter(|value| !value.is_null())
        };
        let number = |key: &str| match find(key) {
            None => Ok(0),
            Some(value) => value
                .as_u64()
                .ok_or_else(|| invalid(format!("{key} must be a whole number, not {value}"))),
        };
        let boolean = |key: &str| match find(key) {
            None => Ok(false),
            Some(value) => value
                .as_bool()
                .ok_or_else(|| invalid(format!("{key} must be true or false, not {value}"))),
        };
        Ok(Rotation {
            bytes_max: match number("maxsize")? {
                0 => DEFAULT_BYTES,
                megabytes => megabytes.saturating_mul(MEGABYTE),
            },
            age_max: DAY.saturating_mul(number("maxage")?.min(u64::from(u32::MAX)) as u32),
            backups_max: number("maxbackups")? as usize,
            local_time: boolean("localtime")?,
            compress: boolean("compress")?,
        })
    }
}

/// Rotates one log file, and looks after its old files.
pub(crate) struct Rotator {
    path: PathBuf,
    rotation: Rotation,
    /// Wakes the thread that compresses and deletes old files. The thread ends when this is dropped.
    cleanup: SyncSender<()>,
}

impl Rotator {
    pub(crate) fn start(path: &Path, rotation: Rotation) -> io::Result<Rotator> {
        // One pending request is enough, because each run handles all files.
        let (cleanup, requests) = sync_channel(1);
        let (log_path, rules) = (path.to_owned(), rotation.clone());
        std::thread::Builder::new()
            .name("log-rotation".into())
            .spawn(move || {
                while requests.recv().is_ok() {
                    // A failure must not stop the server, and cannot be logged here.
                    let _ = clean_up(&log_path, &rules, now());
                }
            })?;
        let _ = cleanup.try_send(());
        Ok(Rotator {
            path: path.to_owned(),
            rotation,
            cleanup,
        })
    }

    /// Returns whether a file of `bytes` has no room for `more`. A line above the maximum size gets a file of its own.
    pub(crate) fn is_due(&self, bytes: u64, more: usize) -> bool {
        bytes > 0 && bytes + more as u64 > self.rotation.bytes_max
    }

    /// Gives the file the name of an old one.
    pub(crate) fn rotate(&self) -> io::Result<()> {
        let backup = free_name(&self.path, self.rotation.local_time, now())?;
        fs::rename(&self.path, backup)?;
        let _ = self.cleanup.try_send(());
        Ok(())
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "rotated files are named after the current time"
)]
fn now() -> SystemTime {
    SystemTime::now()
}

fn zone(local: bool) -> TimeZone {
    if local { TimeZone::system() } else { TimeZone::UTC }
}

/// Returns the prefix and the suffix of the names of rotated files.
fn name_parts(path: &Path) -> (String, String) {
    let text = |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let end = path
        .extension()
        .map(|extension| format!(".{}", extension.to_string_lossy()));
    (format!("{}-", text(path.file_stem())), end.unwrap_or_default())
}

fn free_name(path: &Path, local: bool, now: SystemTime) -> io::Result<PathBuf> {
    let (begin, end) = name_parts(path);
    let mut at = Timestamp::try_from(now).map_err(io::Error::other)?;
    loop {
        let stamp = at
            .to_zoned_datetime(zone(local))
            .strftime(TIMESTAMP_FORMAT)
            .to_string();
        let name = path.with_file_name(format!("{begin}{stamp}{end}"));
        if !name.exists() {
            return Ok(name);
        }
        at += jiff::SignedDuration::from_millis(1);
    }
}

/// A rotated file.
struct Backup {
    path: PathBuf,
    at: DateTime,
    compressed: bool,
}

/// Lists the rotated files, newest first.
fn backups(path: &Path) -> io::Result<Vec<Backup>> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let (begin, end) = name_parts(path);
    let mut found = Vec::new();
    for entry in fs::read_dir(dir.unwrap_or(Path::new(".")))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let plain = name.strip_suffix(".gz");
        let stamp = plain
            .unwrap_or(&name)
            .strip_prefix(&begin)
            .and_then(|rest| rest.strip_suffix(&end));
        let compressed = plain.is_some();
        if let Some(at) = stamp.and_then(|stamp| DateTime::strptime("%Y-%m-%dT%H-%M-%S%.f", stamp).ok()) {
            found.push(Backup { path, at, compressed });
        }
    }
    found.sort_by_key(|backup| std::cmp::Reverse(backup.at));
    Ok(found)
}

/// Deletes files beyond the age or count limit, and compresses the others.
fn clean_up(path: &Path, rotation: &Rotation, now: SystemTime) -> io::Result<()> {
    let found = backups(path)?;
    let oldest = now
        .checked_sub(rotation.age_max)
        .and_then(|oldest| Timestamp::try_from(oldest).ok())
        .map(|oldest| oldest.to_zoned_datetime(zone(rotation.local_time)).datetime());
    for (place, backup) in found.iter().enumerate() {
        let too_many = rotation.backups_max > 0 && place >= rotation.backups_max;
        let too_old = !rotation.age_max.is_zero() && oldest.is_some_and(|oldest| backup.at < oldest);
        if too_many || too_old {
            fs::remove_file(&backup.path)?;
        } else if rotation.compress && !backup.compressed {
            compress(&backup.path)?;
        }
    }
    Ok(())
}

fn compress(path: &Path) -> io::Result<()> {
    let mut target = path.as_os_str().to_owned();
    target.push(".gz");
    let mut partial = target.clone();
    partial.push(".tmp");
    let mut source = File::open(path)?;
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&partial)?;
    let mut encoder = GzEncoder::new(file, Compression::default());
    io::copy(&mut source, &mut encoder)?;
    encoder.finish()?.sync_all()?;
    fs::rename(&partial, &target)?;
    support::fs::sync_parent(path)?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::LogFile;
    use std::io::{Read, Write};

    fn rotation(json: &str) -> Rotation {
        Rotation::parse(json).unwrap()
    }

    #[test]
    fn lumberjack_settings_are_parsed() {
        let read =
            rotation(r#"{"maxsize": 2, "MaxAge": 3, "maxbackups": 4, "localtime": true, "compress": true}"#);
        let expected = Rotation {
            bytes_max: 2 << 20,
            age_max: DAY * 3,
            backups_max: 4,
            local_time: true,
            compress: true,
        };
        assert_eq!(read, expected);
        assert_eq!(rotation("{}").bytes_max, 100 << 20);
        let message = |json| Rotation::parse(json).unwrap_err().0;
        assert!(message("{").starts_with("improperly formatted log rotation config: "));
        assert!(message(r#"{"maxsize": "1"}"#).starts_with("invalid log rotation config: maxsize"));
        assert!(message(r#"{"compress": 1}"#).starts_with("invalid log rotation config: compress"));
        assert!(message("[]").starts_with("invalid log rotation config: "));
    }

    #[test]
    fn rotation_loses_no_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("logs/etcd.log");
        let rules = Rotation {
            bytes_max: 64,
            ..rotation("{}")
        };
        let mut log = LogFile::open(&path, Some(rules.clone())).unwrap();
        let line = |n: usize| format!("line {n:03} with some words\n");
        for n in 0..20 {
            log.write_all(line(n).as_bytes()).unwrap();
        }
        drop(log);
        // A reopened file continues with its size.
        let mut log = LogFile::open(&path, Some(rules)).unwrap();
        log.write_all(line(20).as_bytes()).unwrap();
        let mut files: Vec<_> = backups(&path)
            .unwrap()
            .into_iter()
            .map(|backup| backup.path)
            .collect();
        files.reverse();
        files.push(path);
        let mut all = String::new();
        for file in files {
            let text = fs::read_to_string(file).unwrap();
            assert!(text.len() <= 64 && text.ends_with('\n'));
            all.push_str(&text);
        }
        assert_eq!(all, (0..=20).map(line).collect::<String>());
    }

    #[test]
    fn old_files_are_compressed_and_the_oldest_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("etcd.log");
        let stamps = ["2026-01-01", "2026-01-05", "2026-01-06", "2026-01-07"];
        for stamp in stamps {
            fs::write(dir.path().join(format!("etcd-{stamp}T00-00-00.000.log")), stamp).unwrap();
        }
        fs::write(dir.path().join("etcd-notes.log"), "unrelated file").unwrap();
        let now = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(1_767_830_400);
        let rules = rotation(r#"{"maxbackups": 2, "maxage": 5, "compress": true}"#);
        clean_up(&path, &rules, now).unwrap();
        let mut names: Vec<_> = fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        let expected = [
            "etcd-2026-01-06T00-00-00.000.log.gz",
            "etcd-2026-01-07T00-00-00.000.log.gz",
            "etcd-notes.log",
        ];
        assert_eq!(names, expected);
        let mut text = String::new();
        let file = File::open(dir.path().join(&names[1])).unwrap();
        flate2::read::GzDecoder::new(file)
            .read_to_string(&mut text)
            .unwrap();
        assert_eq!(text, "2026-01-07");
        let aged = rotation(r#"{"maxage": 1}"#);
        clean_up(&path, &aged, now).unwrap();
        assert_eq!(
            backups(&path).unwrap().len(),
            1,
            "only files of the last day are kept"
        );
    }
}
