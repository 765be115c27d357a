//! Bytes that move to a temporary file when they grow. The module tempfile has this too, but only for a directory.

use crate::prefix::TempFiles;
use std::fs::File;
use std::io::{Cursor, Read, Result, Seek, SeekFrom, Write};

/// Size from which the bytes are in a file.
const MEMORY_BYTES: usize = 1 << 20;

pub(crate) enum Buffer {
    Memory(Cursor<Vec<u8>>, TempFiles),
    File(File),
}

impl Buffer {
    pub(crate) fn new(files: &TempFiles) -> Buffer {
        Buffer::Memory(Cursor::default(), files.clone())
    }
}

/// Only appends.
impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        if let Buffer::Memory(memory, files) = self
            && memory.get_ref().len() + bytes.len() > MEMORY_BYTES
        {
            let mut file = files.create()?;
            file.write_all(memory.get_ref())?;
            *self = Buffer::File(file);
        }
        match self {
            Buffer::Memory(memory, _) => memory.write(bytes),
            Buffer::File(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}

impl Read for Buffer {
    fn read(&mut self, bytes: &mut [u8]) -> Result<usize> {
        match self {
            Buffer::Memory(memory, _) => memory.read(bytes),
            Buffer::File(file) => file.read(bytes),
        }
    }
}

impl Seek for Buffer {
    fn seek(&mut self, position: SeekFrom) -> Result<u64> {
        match self {
            Buffer::Memory(memory, _) => memory.seek(position),
            Buffer::File(file) => file.seek(position),
        }
    }
}
