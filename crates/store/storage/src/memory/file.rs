//! File format of an in-memory store, so that members without a disk can send and install snapshots.
//!
//! ```text
//! magic "quorate-rows\0\0\0\1"
//! per family:  name length u8, name, rows u64
//! per row:     key length u32, value length u32, key, value     in order of keys
//! CRC-32C of everything before, u32                             integers are little endian
//! ```

use super::Trees;
use crate::ColumnFamily;
use crate::backend::{Error, Result};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use support::fs::{sync_dir, sync_parent};

const MAGIC: [u8; 16] = *b"quorate-rows\0\0\0\x01";
const NAME: &str = "rows";

/// Writes `trees` durably to the new directory `dir`.
pub fn write(dir: &Path, trees: &Trees) -> Result<()> {
    try_write(dir, trees).map_err(|e| Error::Engine(format!("cannot write a copy to {}: {e}", dir.display())))
}

fn try_write(dir: &Path, trees: &Trees) -> io::Result<()> {
    fs::create_dir(dir)?;
    let file = File::create_new(dir.join(NAME))?;
    let mut out = CrcWriter {
        out: BufWriter::with_capacity(1 << 20, file),
        crc: 0,
    };
    out.write_all(&MAGIC)?;
    for family in ColumnFamily::ALL {
        let name = family.name().as_bytes();
        let tree = trees.tree(family);
        let rows = || {
            let mut cursor = tree.cursor();
            std::iter::from_fn(move || cursor.next())
        };
        out.write_all(&[name.len() as u8])?;
        out.write_all(name)?;
        out.write_all(&(rows().count() as u64).to_le_bytes())?;
        for row in rows() {
            out.write_all(&length(row.key())?.to_le_bytes())?;
            out.write_all(&length(row.value())?.to_le_bytes())?;
            out.write_all(row.key())?;
            out.write_all(row.value())?;
        }
    }
    let crc = out.crc;
    out.write_all(&crc.to_le_bytes())?;
    out.out.into_inner()?.sync_all()?;
    sync_dir(dir)?;
    sync_parent(dir)
}

fn length(bytes: &[u8]) -> io::Result<u32> {
    u32::try_from(bytes.len()).map_err(|_| io::Error::other("a row of 4 GiB or more"))
}

/// Reads the result of [`write`]. An empty or missing directory is an empty store.
pub fn read(dir: &Path) -> Result<Trees> {
    let open = |reason: String| Error::Open {
        path: dir.display().to_string(),
        reason,
    };
    let bytes = match fs::read(dir.join(NAME)) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            return match fs::read_dir(dir).map(|mut entries| entries.next().is_none()) {
                Ok(false) => Err(open("the directory contains foreign files".to_owned())),
                Ok(true) => Ok(Trees::default()),
                Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Trees::default()),
                Err(e) => Err(open(e.to_string())),
            };
        }
        Err(e) => return Err(open(e.to_string())),
    };
    let corrupt = || Error::Corrupt(format!("{}", dir.join(NAME).display()));
    if bytes.get(..MAGIC.len()).is_none_or(|magic| magic != MAGIC) {
        return Err(open(
            "not a copy of a store, or one of an unknown version".to_owned(),
        ));
    }
    let (body, crc) = bytes.split_last_chunk::<4>().ok_or_else(corrupt)?;
    if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
        return Err(corrupt());
    }
    parse(&body[MAGIC.len()..]).ok_or_else(corrupt)
}

fn parse(mut bytes: &[u8]) -> Option<Trees> {
    let mut trees = Trees::default();
    let rest = &mut bytes;
    while !rest.is_empty() {
        let [name_len] = array(rest)?;
        let name = take(rest, name_len as usize)?;
        let family = ColumnFamily::ALL
            .into_iter()
            .find(|family| family.name().as_bytes() == name)?;
        for _ in 0..u64::from_le_bytes(array(rest)?) {
            let (key_len, value_len) = (u32::from_le_bytes(array(rest)?), u32::from_le_bytes(array(rest)?));
            let (key, value) = (take(rest, key_len as usize)?, take(rest, value_len as usize)?);
            trees.tree_mut(family).insert(key, value);
        }
    }
    Some(trees)
}

fn take<'a>(rest: &mut &'a [u8], len: usize) -> Option<&'a [u8]> {
    let (head, tail) = rest.split_at_checked(len)?;
    *rest = tail;
    Some(head)
}

fn array<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, tail) = rest.split_first_chunk()?;
    *rest = tail;
    Some(*head)
}

/// Computes the CRC of everything that it forwards.
struct CrcWriter<W> {
    out: W,
    crc: u32,
}

impl<W: Write> Write for CrcWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.crc = crc32c::crc32c_append(self.crc, &bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
