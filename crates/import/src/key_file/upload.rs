//! Parses a file that was sent to the console, and carries the result from the parser's process to the preview.
//!
//! The result is a sequence of frames, each after its length: an error, the prefix, the notes, one frame for each key, and an
//! empty one. Its reader trusts none of them.

use crate::key_file::buffer::Buffer;
use crate::key_file::contents::Contents;
use crate::key_file::options::{Nesting, Options};
use crate::key_file::preview::{PreviewError, Reserve, TOO_LARGE, WORKING_BYTES};
use crate::key_file::read::read;
use crate::prefix::{Kv, TempFiles};
use bytes::{Buf, Bytes};
use flate2::read::GzDecoder;
use model::KeyRange;
use model::pb::quorate::attribution::v1::{ImportChange, PreviewImportRequest};
use std::io::{self, Error, Read, Seek, SeekFrom, Write};
use std::path::Path;

pub(crate) const FILE_BYTES_MAX: usize = 16 << 20;
const PREFIX_BYTES_MAX: usize = 4096;
/// The size of a result. The preview has each key twice.
pub(crate) const RESULT_BYTES_MAX: usize = 64 << 20;
const PREVIEW_BYTES_MAX: usize = 2 * RESULT_BYTES_MAX;
/// Further copies of one key and its value while they are compared and rehearsed.
const LARGEST_COPIES: usize = 4;
/// The size of an error, and of all notes.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// Parses the file of a request, and writes the result.
pub(crate) fn parse(request: &PreviewImportRequest, files: TempFiles, out: &mut dyn Write) -> io::Result<()> {
    let mut out = io::BufWriter::with_capacity(64 << 10, out);
    let mut write_frame = |bytes: &[u8]| {
        out.write_all(&u32::try_from(bytes.len()).map_err(Error::other)?.to_be_bytes())?;
        out.write_all(bytes)
    };
    match contents(request, files) {
        Err(error) => write_frame(error.to_string().as_bytes())?,
        Ok(contents) => {
            write_frame(b"")?;
            write_frame(&contents.prefix)?;
            write_frame(contents.notes.join("\n").as_bytes())?;
            contents.keys().try_for_each(|kv| write_frame(&kv?.encoded))?;
            write_frame(b"")?;
        }
    }
    out.flush()
}

fn contents(request: &PreviewImportRequest, temp_files: TempFiles) -> io::Result<Contents> {
    let file = || GzDecoder::new(&request.file[..]).take(FILE_BYTES_MAX as u64 + 1);
    if io::copy(&mut file(), &mut io::sink())? > FILE_BYTES_MAX as u64
        || request.prefix.len() > PREFIX_BYTES_MAX
    {
        return Err(Error::other(TOO_LARGE));
    }
    let format = Some(&request.format).filter(|format| !format.is_empty());
    let options = Options {
        name: request.name.clone().into(),
        format: format
            .map(|format| format.parse())
            .transpose()
            .map_err(Error::other::<String>)?,
        prefix: Some(request.prefix.to_vec()).filter(|prefix| !prefix.is_empty()),
        // The page fills in the folder that is open, which the user may not have chosen for this file.
        keeps_nested_exports: true,
        exact_prefix: request.exact_prefix,
        nesting: match (&request.as_key[..], request.flatten) {
            ([], false) => Nesting::Undecided,
            ([], true) => Nesting::Flatten,
            (name, _) => Nesting::AsKey(name.to_vec()),
        },
        document: Some(request.document).filter(|number| *number > 0),
        held_bytes_max: WORKING_BYTES / 4,
        total_bytes_max: 2 * FILE_BYTES_MAX as u64,
        temp_files,
        ..Options::default()
    };
    read(&mut file(), &options, &mut || {})
}

/// Takes a result up to a limit.
pub(crate) struct Collector {
    buffer: Buffer,
    room: usize,
}

impl Collector {
    pub(crate) fn new(temp_dir: &Path, bytes_max: usize) -> Collector {
        Collector {
            buffer: Buffer::new(&TempFiles::new(temp_dir)),
            room: bytes_max.min(RESULT_BYTES_MAX),
        }
    }

    /// Loads and checks the result.
    pub(crate) fn finish(mut self, reserve: Reserve<'_>) -> Result<Upload, PreviewError> {
        let length = self.buffer.seek(SeekFrom::End(0))? as usize;
        reserve(WORKING_BYTES + length)?;
        let mut result = vec![0; length];
        self.buffer.rewind()?;
        self.buffer.read_exact(&mut result)?;
        let (upload, bytes) = decode(result.into())?;
        if bytes > PREVIEW_BYTES_MAX {
            return Err(PreviewError::too_large());
        }
        reserve(bytes).map(|()| upload)
    }
}

impl Write for Collector {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.room = self
            .room
            .checked_sub(bytes.len())
            .ok_or_else(|| Error::other(TOO_LARGE))?;
        self.buffer.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The keys of a valid file that was sent to the console.
pub struct Upload {
    pub(crate) prefix: Bytes,
    pub(crate) notes: Vec<String>,
    /// From the first key to the last.
    pub(crate) range: KeyRange,
    frames: Bytes,
}

impl Upload {
    /// Parses a file in this process, which a bad file can keep busy. A member uses `Upload::parse_in_child`.
    pub fn parse_here(request: &PreviewImportRequest, temp_dir: &Path) -> Result<Upload, PreviewError> {
        let mut result = Collector::new(temp_dir, RESULT_BYTES_MAX);
        parse(request, TempFiles::new(temp_dir), &mut result)?;
        result.finish(&|_| Ok(()))
    }

    /// Returns the keys in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = io::Result<Kv>> {
        let mut rest = self.frames.clone();
        std::iter::from_fn(move || {
            next_key(&mut rest)
                .map_err(|_| io::ErrorKind::InvalidData.into())
                .transpose()
        })
    }
}

/// Returns the upload, and the memory that its preview takes.
fn decode(mut rest: Bytes) -> Result<(Upload, usize), PreviewError> {
    let error = next_message(&mut rest)?;
    if !error.is_empty() {
        return Err(PreviewError::File(error));
    }
    let prefix = Bytes::copy_from_slice(&next_frame(&mut rest)?);
    let notes = next_message(&mut rest)?.lines().map(str::to_owned).collect();
    let frames = rest.clone();
    let (mut first, mut last, mut bytes) = (None, Bytes::new(), 0);
    let mut largest = prefix.len();
    while let Some(kv) = next_key(&mut rest)? {
        if kv.key <= last || !kv.key.starts_with(&prefix) {
            return Err(malformed());
        }
        bytes += 2 * kv.encoded.len() + size_of::<ImportChange>();
        largest = largest.max(kv.encoded.len());
        first.get_or_insert_with(|| kv.key.clone());
        last = kv.key;
    }
    let range = match first {
        Some(first) => KeyRange::Interval(first, [&last[..], &[0]].concat().into()),
        None => KeyRange::prefix(prefix.clone()),
    };
    let upload = Upload {
        prefix,
        notes,
        range,
        frames,
    };
    Ok((upload, bytes + WORKING_BYTES.max(LARGEST_COPIES * largest)))
}

fn next_frame(rest: &mut Bytes) -> Result<Bytes, PreviewError> {
    match rest.try_get_u32() {
        Ok(length) if length as usize <= rest.len() => Ok(rest.split_to(length as usize)),
        _ => Err(malformed()),
    }
}

fn next_message(rest: &mut Bytes) -> Result<String, PreviewError> {
    let mut text = next_frame(rest)?;
    text.truncate(MESSAGE_BYTES_MAX);
    Ok(String::from_utf8_lossy(&text).into_owned())
}

fn next_key(rest: &mut Bytes) -> Result<Option<Kv>, PreviewError> {
    let frame = Some(next_frame(rest)?).filter(|frame| !frame.is_empty());
    frame.map(Kv::decode).transpose().map_err(|_| malformed())
}

fn malformed() -> PreviewError {
    PreviewError::Parser("its result is incomplete or malformed".to_owned())
}
