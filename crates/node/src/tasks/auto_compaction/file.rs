//! `member/history-ages`, which keeps the ages of revisions over a restart. Without it, compaction only comes later.
//!
//! It has the applied index, its term and the number of marks, then each mark as a revision and milliseconds (8 bytes each),
//! the terms of the lineage, and a CRC-32C.

use super::ages::Ages;
use crate::space::CompactionBug;
use crate::state::inner::NodeInner;
use bytes::{Buf, BufMut};
use model::Revision;
use state_machine::lineage::{Lineage, Relation, Terms};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use support::member_dir;
use support::seeded_bugs::seeded_bug;

/// Minimum time between two writes, for a retention of a few seconds.
const SAVE_INTERVAL_MIN: Duration = Duration::from_millis(500);

pub(super) struct AgesFile {
    node: Arc<NodeInner>,
    path: PathBuf,
    next_save: Duration,
    has_failed: bool,
    /// Whether the last write had no marks. An idle member must not keep its disk busy.
    is_empty: bool,
}

impl AgesFile {
    pub(super) fn new(node: Arc<NodeInner>) -> AgesFile {
        AgesFile {
            path: member_dir::join(&node.resources.data_dir, member_dir::HISTORY_AGES),
            node,
            next_save: Duration::ZERO,
            has_failed: false,
            is_empty: false,
        }
    }

    fn lineage(&self) -> (Lineage, u64) {
        self.node.state.lineage(self.node.applied_index.get())
    }

    #[seeded_bug(CompactionBug::AgesForgotten, return Ages::default())]
    pub(super) async fn load(&self) -> Ages {
        let (path, (own, _)) = (self.path.clone(), self.lineage());
        let read = move || decode(&fs::read(path)?, &own).map_err(io::Error::other);
        match self.node.blocking(read).await {
            Ok(Ok(ages)) => return ages,
            Ok(Err(error)) if error.kind() != ErrorKind::NotFound => tracing::warn!(
                file = %self.path.display(),
                %error,
                "the age of the history is unknown; this member waits a whole retention period before it compacts"
            ),
            _ => {}
        }
        Ages::default()
    }

    pub(super) async fn save(&mut self, ages: &Ages) {
        let now = self.node.clock.now();
        if (ages.0.is_empty() && self.is_empty) || now < self.next_save {
            return;
        }
        (self.next_save, self.is_empty) = (now + SAVE_INTERVAL_MIN, ages.0.is_empty());
        let (path, contents) = (self.path.clone(), encode(ages, &self.lineage()));
        let syncs = self.node.options.wal.fsync;
        let Ok(result) = self.node.blocking(move || replace(&path, &contents, syncs)).await else {
            return;
        };
        let had_failed = std::mem::replace(&mut self.has_failed, result.is_err());
        if let (Err(error), false) = (result, had_failed) {
            tracing::warn!(
                file = %self.path.display(),
                %error,
                "cannot save the age of the history; a restart will delay the next compaction"
            );
        }
    }
}

fn replace(path: &Path, contents: &[u8], syncs: bool) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    // If this fails, so does the creation, which never follows a link.
    let _ = fs::remove_file(&unfinished);
    let mut file = File::create_new(&unfinished)?;
    file.write_all(contents)?;
    // A power failure may keep the previous file, which is still true, but must not leave an empty one.
    if syncs {
        file.sync_data()?;
    }
    fs::rename(&unfinished, path)
}

fn encode(ages: &Ages, (lineage, term): &(Lineage, u64)) -> Vec<u8> {
    // A mark without an age says nothing, and can be of a batch that the lineage does not cover yet.
    let marks = Vec::from_iter(ages.0.iter().filter(|(_, age)| !age.is_zero()));
    let mut contents = Vec::new();
    for number in [lineage.head, *term, marks.len() as u64] {
        contents.put_u64(number);
    }
    for (revision, age) in marks {
        contents.put_i64(revision.0);
        contents.put_u64(age.as_millis() as u64);
    }
    contents.extend(lineage.terms.encode());
    contents.put_u32(crc32c::crc32c(&contents));
    contents
}

/// Accepts only a file whose history the member provably continues. After a restore, the same revisions are written again.
fn decode(contents: &[u8], own: &Lineage) -> Result<Ages, &'static str> {
    let (ages, saved) = parse(contents).ok_or("the file is damaged")?;
    match state_machine::lineage::compare(own, &saved) {
        Relation::Equal | Relation::Continues => Ok(ages),
        _ if ages.0.is_empty() => Ok(ages),
        _ => Err("the file may belong to data that has diverged from this member's"),
    }
}

fn parse(contents: &[u8]) -> Option<(Ages, Lineage)> {
    let (mut body, checksum) = contents.split_last_chunk()?;
    if crc32c::crc32c(body) != u32::from_be_bytes(*checksum) {
        return None;
    }
    let mut next = || body.try_get_u64().ok();
    let (head, term, count) = (next()?, next()?, next()?);
    let marks = (0..count).map(|_| Some((Revision(next()? as i64), Duration::from_millis(next()?))));
    let ages = Ages(marks.collect::<Option<_>>()?);
    let mut lineage = Lineage::at(head);
    lineage.terms = Terms::decode(body, (head, term))?;
    Some((ages, lineage))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lineage of a log with one entry in each term.
    fn history(commands: &str) -> Lineage {
        let mut lineage = Lineage::at(commands.len() as u64);
        for (index, command) in (1..).zip(commands.bytes()) {
            lineage.terms.push(index - 1, (index, index), Some(&[command]));
        }
        lineage
    }

    fn saved() -> (Ages, Vec<u8>) {
        let ages = Ages(vec![(Revision(2), Duration::from_secs(90))]);
        let file = encode(&ages, &(history("ab"), 2));
        (ages, file)
    }

    fn believed() -> Vec<&'static str> {
        let (ages, file) = saved();
        let is_believed = |own: &&str| decode(&file, &history(own)).as_ref() == Ok(&ages);
        ["a", "ab", "abc", "ax", "axc"]
            .into_iter()
            .filter(is_believed)
            .collect()
    }

    #[test]
    fn only_a_member_that_continues_the_history_believes_the_file() {
        assert_eq!(believed(), ["ab", "abc"]);
    }

    #[test]
    fn damage_at_any_byte_is_noticed() {
        let (_, file) = saved();
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1;
            assert!(parse(&damaged).is_none() && parse(&file[..at]).is_none());
        }
    }
}
