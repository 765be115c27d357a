//! A sequence of keys that moves to an unnamed temporary file when it grows.

use crate::prefix::TempFiles;
use bytes::{Buf, Bytes};
use mvcc::Kv;
use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// Bytes that stay in memory, so that small runs work in containers without a temporary directory.
const TAIL_BYTES: usize = 1 << 20;
/// Bytes that a reader loads at once.
pub(crate) const CHUNK_BYTES: u64 = 16 << 10;
const LENGTH_BYTES: usize = size_of::<u64>();

/// Encoded keys, each after its length.
pub(crate) struct Spool {
    files: TempFiles,
    file: Option<File>,
    file_bytes: u64,
    /// The records that follow those in the file.
    tail: Vec<u8>,
}

impl Spool {
    pub(crate) fn new(files: TempFiles) -> Spool {
        Spool {
            files,
            file: None,
            file_bytes: 0,
            tail: Vec::new(),
        }
    }

    /// Returns the position of the next record.
    pub(crate) fn end(&self) -> u64 {
        self.file_bytes + self.tail.len() as u64
    }

    pub(crate) fn push(&mut self, encoded: &[u8]) -> io::Result<()> {
        self.tail.extend_from_slice(&(encoded.len() as u64).to_be_bytes());
        self.tail.extend_from_slice(encoded);
        if self.tail.len() < TAIL_BYTES {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(self.files.create()?),
        };
        file.write_all(&self.tail)?;
        self.file_bytes += self.tail.len() as u64;
        self.tail.clear();
        Ok(())
    }

    /// Returns the records between two positions.
    pub(crate) fn read(&self, rest: Range<u64>) -> Reader<'_> {
        Reader {
            spool: self,
            rest,
            chunk: Bytes::new(),
        }
    }

    /// Returns at least `bytes` bytes. No record is split between the file and the tail.
    fn chunk(&self, start: u64, bytes: usize) -> io::Result<Bytes> {
        let bytes = CHUNK_BYTES.max(bytes as u64);
        if let Some(file) = self.file.as_ref().filter(|_| start < self.file_bytes) {
            let mut chunk = vec![0; bytes.min(self.file_bytes - start) as usize];
            file.read_exact_at(&mut chunk, start)?;
            return Ok(chunk.into());
        }
        let tail = &self.tail[(start - self.file_bytes) as usize..];
        Ok(Bytes::copy_from_slice(&tail[..tail.len().min(bytes as usize)]))
    }
}

/// A cursor over a part of a spool.
pub(crate) struct Reader<'a> {
    spool: &'a Spool,
    rest: Range<u64>,
    /// The first bytes of the rest.
    chunk: Bytes,
}

impl Reader<'_> {
    pub(crate) fn pop(&mut self) -> io::Result<Option<Kv>> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let length = self.take(LENGTH_BYTES)?.get_u64();
        Kv::decode(self.take(length as usize)?)
            .map(Some)
            .map_err(io::Error::other)
    }

    /// Undoes the last [`Reader::pop`], and frees its memory.
    pub(crate) fn put_back(&mut self, kv: Kv) {
        self.rest.start -= (LENGTH_BYTES + kv.encoded.len()) as u64;
        self.chunk = Bytes::new();
    }

    fn take(&mut self, bytes: usize) -> io::Result<Bytes> {
        if self.chunk.len() < bytes {
            self.chunk = self.spool.chunk(self.rest.start, bytes)?;
        }
        if self.chunk.len() < bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.rest.start += bytes as u64;
        Ok(self.chunk.split_to(bytes))
    }
}
