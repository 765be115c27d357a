//! The rows of a store in one file that does not depend on an engine. It is written and read with little memory.
//!
//! ```text
//! magic "quorate-rows\0\0\0\1"
//! per section: length of the family's name u8, name, rows u64       a family has any number of sections
//! per row:     key length u32, value length u32, key, value         in order of keys
//! CRC-32C of everything before, u32                                 integers are little endian
//! ```

use crate::{ColumnFamily, Error, Result, Snapshot};
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};

const MAGIC: [u8; 16] = *b"quorate-rows\0\0\0\x01";
const CRC_BYTES: u64 = 4;

/// Size at which a section ends. It waits in memory until then, because its number of rows comes first.
const SECTION_BYTES: usize = 1 << 20;

/// Receives the family, the key and the value of a row.
pub type RowVisitor<'a> = dyn FnMut(ColumnFamily, &[u8], &[u8]) -> Result<()> + 'a;

/// Passes all rows of `snapshot` to `visitor`, in the order of [`ColumnFamily::ALL`] and of their keys.
pub fn visit(snapshot: &dyn Snapshot, visitor: &mut RowVisitor<'_>) -> Result<()> {
    for family in ColumnFamily::ALL {
        let mut cursor = snapshot.scan(family, (Unbounded, Unbounded))?;
        while let Some((key, value)) = cursor.next()? {
            visitor(family, key, value)?;
        }
    }
    Ok(())
}

/// A file of rows that is being written.
pub struct Writer {
    path: PathBuf,
    file: File,
    crc: u32,
    /// The current section.
    family: ColumnFamily,
    count: u64,
    rows: Vec<u8>,
}

impl Writer {
    /// Creates the file, or replaces its contents.
    pub fn create(path: &Path) -> Result<Writer> {
        let mut writer = Writer {
            file: File::create(path).map_err(|error| write_error(path, error))?,
            path: path.to_owned(),
            crc: 0,
            family: ColumnFamily::ALL[0],
            count: 0,
            rows: Vec::new(),
        };
        writer.append(&MAGIC)?;
        Ok(writer)
    }

    /// Adds a row.
    pub fn push(&mut self, family: ColumnFamily, key: &[u8], value: &[u8]) -> Result<()> {
        if family != self.family || self.rows.len() >= SECTION_BYTES {
            self.end_section()?;
            self.family = family;
        }
        for part in [key, value] {
            let length = u32::try_from(part.len());
            let length = length.map_err(|_| write_error(&self.path, "a row has 4 GiB or more"))?;
            self.rows.extend(length.to_le_bytes());
        }
        self.rows.extend_from_slice(key);
        self.rows.extend_from_slice(value);
        self.count += 1;
        Ok(())
    }

    /// Completes the file, and makes its contents durable. The caller syncs the directory.
    pub fn finish(mut self) -> Result<()> {
        self.end_section()?;
        self.append(&self.crc.to_le_bytes())?;
        self.file
            .sync_all()
            .map_err(|error| write_error(&self.path, error))
    }

    fn end_section(&mut self) -> Result<()> {
        if self.count > 0 {
            let (name, count) = (self.family.name().as_bytes(), std::mem::take(&mut self.count));
            self.append(&[&[name.len() as u8], name, &count.to_le_bytes()].concat())?;
            let rows = std::mem::take(&mut self.rows);
            self.append(&rows)?;
        }
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        let written = self.file.write_all(bytes);
        written.map_err(|error| write_error(&self.path, error))
    }
}

fn write_error(path: &Path, reason: impl std::fmt::Display) -> Error {
    Error::Engine(format!("cannot write {}: {reason}", path.display()))
}

/// Passes the rows of a file to `visitor`. The checksum is compared at the end, so discard the rows after an error.
pub fn read(path: &Path, visitor: &mut RowVisitor<'_>) -> Result<()> {
    let file = File::open(path).map_err(|error| read_error(path, error))?;
    let mut reader = Reader {
        left: file.metadata().map_err(|error| read_error(path, error))?.len(),
        file: BufReader::with_capacity(64 << 10, file),
        path,
        crc: 0,
    };
    if reader.array()? != MAGIC {
        let reason = io::Error::other("not a copy of a store, or one of an unknown version");
        return Err(read_error(path, reason));
    }
    let mut bytes = Vec::new();
    while reader.left > CRC_BYTES {
        let [name_bytes] = reader.array()?;
        reader.take(name_bytes.into(), &mut bytes)?;
        let named = |family: &ColumnFamily| family.name().as_bytes() == bytes;
        let family = ColumnFamily::ALL.into_iter().find(named);
        let family = family.ok_or_else(|| reader.corrupt())?;
        for _ in 0..u64::from_le_bytes(reader.array()?) {
            let key_bytes = u32::from_le_bytes(reader.array()?);
            let value_bytes = u32::from_le_bytes(reader.array()?);
            reader.take(u64::from(key_bytes) + u64::from(value_bytes), &mut bytes)?;
            let (key, value) = bytes.split_at(key_bytes as usize);
            visitor(family, key, value)?;
        }
    }
    let computed = reader.crc;
    match u32::from_le_bytes(reader.array()?) == computed {
        true => Ok(()),
        false => Err(reader.corrupt()),
    }
}

struct Reader<'a> {
    path: &'a Path,
    file: BufReader<File>,
    /// Bytes until the end of the file. A damaged length must not allocate more.
    left: u64,
    crc: u32,
}

impl Reader<'_> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut array = [0; N];
        self.left = self.left.checked_sub(N as u64).ok_or_else(|| self.corrupt())?;
        self.fill(&mut array).map(|()| array)
    }

    fn take(&mut self, length: u64, bytes: &mut Vec<u8>) -> Result<()> {
        self.left = self.left.checked_sub(length).ok_or_else(|| self.corrupt())?;
        bytes.resize(usize::try_from(length).map_err(|_| self.corrupt())?, 0);
        self.fill(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<()> {
        let filled = self.file.read_exact(bytes);
        filled.map_err(|error| read_error(self.path, error))?;
        self.crc = crc32c::crc32c_append(self.crc, bytes);
        Ok(())
    }

    fn corrupt(&self) -> Error {
        Error::Corrupt(self.path.display().to_string())
    }
}

fn read_error(path: &Path, error: io::Error) -> Error {
    Error::Open {
        path: path.display().to_string(),
        reason: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_several_sections_return_in_order() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("rows");
        let large = (0..5).map(|n| (ColumnFamily::Log, vec![n], vec![n; SECTION_BYTES / 2]));
        let rows = Vec::from_iter(large.chain([(ColumnFamily::Meta, Vec::new(), Vec::new())]));
        let mut writer = Writer::create(&path).unwrap();
        for (family, key, value) in &rows {
            writer.push(*family, key, value).unwrap();
            assert!(writer.rows.len() < 2 * SECTION_BYTES);
        }
        writer.finish().unwrap();
        let mut found = Vec::new();
        read(&path, &mut |family, key, value| {
            found.push((family, key.to_vec(), value.to_vec()));
            Ok(())
        })
        .unwrap();
        assert!(found == rows);
    }
}
