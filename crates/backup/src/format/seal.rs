//! Form of every object: a header and compressed frames with checksums, optionally encrypted.
//!
//! ```text
//! header   magic (8 bytes), ID of the key (8, zero if not encrypted), salt (32)
//! frame    length (4, little endian; bit 31 marks the last frame, bit 30 a compressed one), content, tag
//! ```
//!
//! The tag is a CRC-32C, or that of AES-256-GCM. It includes the name of the object, the number of the frame and its two
//! marks. So an object that is incomplete, or that has another object's contents, is rejected.
//!
//! The magic is `QRTARCH2`, and a frame has up to 256 KiB of content. The content is compressed if that makes it shorter,
//! and is encrypted after that. In the input of the tag, the frame number has 8 bytes and the marks have one, in which bit
//! 0 marks the last frame and bit 1 a compressed one. Each object's key is derived from its salt and the key file with
//! HKDF-SHA-256.
//!
//! Format 1 starts with `QRTARCH1` and has no compressed frames. A timeline can contain objects in both formats. This is
//! safe in a mixed cluster, because members that write format 1 never read objects: they merge segments from memory, and
//! find expired objects by their names, which are the same in both formats.

use crate::format::compress::{compress, decompress};
use crate::format::key::{Key, SALT_BYTES};
use ring::aead::{Aad, LessSafeKey, Nonce};
use ring::rand::{SecureRandom, SystemRandom};
use std::io::{self, ErrorKind, Read, Write};

/// The last byte is the format. Readers of format 1 reject any other magic.
const MAGIC: &[u8; 8] = b"QRTARCH2";
/// The format without compression.
const MAGIC_1: &[u8; 8] = b"QRTARCH1";
pub(crate) const HEADER_BYTES: u64 = (MAGIC.len() + 8 + SALT_BYTES) as u64;
const FRAME_BYTES: usize = 256 << 10;
const LAST: u32 = 1 << 31;
const COMPRESSED: u32 = 1 << 30;
/// Length of the authentication tag of AES-256-GCM.
const TAG_BYTES: usize = 16;
const SUM_BYTES: usize = 4;

/// Checksum or encryption of the frames of one object.
struct Frames {
    name: String,
    cipher: Option<LessSafeKey>,
    count: u64,
}

impl Frames {
    fn new(name: &str, cipher: Option<LessSafeKey>) -> Frames {
        let name = name.to_owned();
        Frames {
            name,
            cipher,
            count: 0,
        }
    }

    /// Returns the data that the tag of the next frame includes, and its nonce.
    fn context(&mut self, marks: u32) -> (Vec<u8>, Nonce) {
        let mut context = self.name.clone().into_bytes();
        context.extend(self.count.to_le_bytes());
        context.push(u8::from(marks & LAST != 0) | u8::from(marks & COMPRESSED != 0) << 1);
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&self.count.to_le_bytes());
        self.count += 1;
        (context, Nonce::assume_unique_for_key(nonce))
    }

    fn tag_bytes(&self) -> usize {
        if self.cipher.is_some() {
            TAG_BYTES
        } else {
            SUM_BYTES
        }
    }

    /// Encrypts the frame and appends its tag.
    fn seal(&mut self, frame: &mut Vec<u8>, marks: u32) -> io::Result<()> {
        let (context, nonce) = self.context(marks);
        match &self.cipher {
            Some(cipher) => cipher
                .seal_in_place_append_tag(nonce, Aad::from(context), frame)
                .map_err(|_| io::Error::other("encryption failed")),
            None => {
                let sum = crc32c::crc32c_append(crc32c::crc32c(&context), frame);
                frame.extend(sum.to_le_bytes());
                Ok(())
            }
        }
    }

    /// Checks and removes the tag, and decrypts the frame.
    fn open(&mut self, frame: &mut Vec<u8>, marks: u32) -> io::Result<()> {
        let (context, nonce) = self.context(marks);
        let len = frame.len() - self.tag_bytes();
        let is_valid = match &self.cipher {
            Some(cipher) => cipher.open_in_place(nonce, Aad::from(context), frame).is_ok(),
            None => {
                let sum = crc32c::crc32c_append(crc32c::crc32c(&context), &frame[..len]);
                frame[len..] == sum.to_le_bytes()
            }
        };
        if !is_valid {
            return Err(invalid(format!("wrong checksum in frame {}", self.count - 1)));
        }
        frame.truncate(len);
        Ok(())
    }
}

/// Writer of an object. Call [`Sealer::finish`] at the end: without it, the object is invalid.
pub struct Sealer<W: Write> {
    out: W,
    frames: Frames,
    frame: Vec<u8>,
    spare: Vec<u8>,
}

impl<W: Write> Sealer<W> {
    /// Begins the object `name`, which is encrypted if there is a key.
    pub fn new(mut out: W, name: &str, key: Option<&Key>) -> io::Result<Sealer<W>> {
        let mut salt = [0; SALT_BYTES];
        let cipher = match key {
            None => None,
            Some(key) => {
                let failed = |_| io::Error::other("cannot derive a key");
                SystemRandom::new().fill(&mut salt).map_err(failed)?;
                Some(key.derive(&salt).map_err(failed)?)
            }
        };
        out.write_all(MAGIC)?;
        out.write_all(&key.map(Key::id).unwrap_or_default())?;
        out.write_all(&salt)?;
        Ok(Sealer {
            out,
            frames: Frames::new(name, cipher),
            frame: Vec::with_capacity(FRAME_BYTES.min(4096)),
            spare: Vec::new(),
        })
    }

    /// Writes the last frame and returns the inner writer.
    pub fn finish(mut self) -> io::Result<W> {
        self.write_frame(true)?;
        Ok(self.out)
    }

    fn write_frame(&mut self, is_last: bool) -> io::Result<()> {
        let is_compressed = compress(&mut self.frame, &mut self.spare);
        let marks = if is_last { LAST } else { 0 } | if is_compressed { COMPRESSED } else { 0 };
        let len = self.frame.len() as u32 | marks;
        self.frames.seal(&mut self.frame, marks)?;
        self.out.write_all(&len.to_le_bytes())?;
        self.out.write_all(&self.frame)?;
        self.frame.clear();
        Ok(())
    }
}

impl<W: Write> Write for Sealer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.frame.len() == FRAME_BYTES {
            self.write_frame(false)?;
        }
        let len = bytes.len().min(FRAME_BYTES - self.frame.len());
        self.frame.extend_from_slice(&bytes[..len]);
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reader of an object. Returns an error instead of the end of the file if the object is incomplete.
pub struct Opener<R: Read> {
    input: R,
    frames: Frames,
    frame: Vec<u8>,
    spare: Vec<u8>,
    at: usize,
    is_last: bool,
}

impl<R: Read> Opener<R> {
    /// Reads the header of the object `name`. `keys` must include the one that encrypted it.
    pub fn new(mut input: R, name: &str, keys: &[Key]) -> io::Result<Opener<R>> {
        let (mut magic, mut id, mut salt) = ([0; MAGIC.len()], [0; 8], [0; SALT_BYTES]);
        read_exact(&mut input, &mut magic)?;
        match &magic {
            MAGIC | MAGIC_1 => {}
            [kind @ .., format @ b'3'..=b'9'] if MAGIC.starts_with(kind) => {
                return Err(Unreadable::Format(char::from(*format)).into());
            }
            _ => return Err(invalid("not an object of a backup")),
        }
        read_exact(&mut input, &mut id)?;
        read_exact(&mut input, &mut salt)?;
        let cipher = if id == [0; 8] {
            None
        } else {
            let key = keys.iter().find(|key| key.id() == id).ok_or(match keys {
                [] => Unreadable::NoKey,
                _ => Unreadable::OtherKey,
            })?;
            Some(key.derive(&salt).map_err(|_| invalid("cannot derive the key"))?)
        };
        Ok(Opener {
            input,
            frames: Frames::new(name, cipher),
            frame: Vec::new(),
            spare: Vec::new(),
            at: 0,
            is_last: false,
        })
    }

    fn read_frame(&mut self) -> io::Result<()> {
        let mut len = [0; 4];
        read_exact(&mut self.input, &mut len)?;
        let len = u32::from_le_bytes(len);
        let marks = len & (LAST | COMPRESSED);
        let len = (len & !marks) as usize;
        if len > FRAME_BYTES {
            return Err(invalid("invalid length of a frame"));
        }
        self.frame.resize(len + self.frames.tag_bytes(), 0);
        read_exact(&mut self.input, &mut self.frame)?;
        self.frames.open(&mut self.frame, marks)?;
        if marks & COMPRESSED != 0 {
            let content = decompress(&mut self.frame, &mut self.spare, FRAME_BYTES);
            content.ok_or_else(|| invalid("cannot decompress a frame"))?;
        }
        (self.at, self.is_last) = (0, marks & LAST != 0);
        Ok(())
    }
}

impl<R: Read> Read for Opener<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.at == self.frame.len() {
            if self.is_last {
                return Ok(0);
            }
            self.read_frame()?;
        }
        let len = out.len().min(self.frame.len() - self.at);
        out[..len].copy_from_slice(&self.frame[self.at..self.at + len]);
        self.at += len;
        Ok(len)
    }
}

fn read_exact(input: &mut impl Read, out: &mut [u8]) -> io::Result<()> {
    input.read_exact(out).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => invalid("the object is incomplete"),
        _ => error,
    })
}

/// The reason why an object that may be intact cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("it is encrypted: give --encryption-key-file")]
    NoKey,
    #[error("it is encrypted with another key: give that one to --encryption-key-file, too")]
    OtherKey,
    #[error("it has format {0}: use the version of Quorate that wrote it")]
    Format(char),
}

/// Returns whether the reason why an object cannot be read is that its key was not given.
pub fn lacks_key(reason: &str) -> bool {
    // `Error::Object` has only a text.
    [Unreadable::NoKey, Unreadable::OtherKey]
        .iter()
        .any(|known| reason.contains(&known.to_string()))
}

impl From<Unreadable> for io::Error {
    fn from(reason: Unreadable) -> io::Error {
        io::Error::new(ErrorKind::InvalidData, reason)
    }
}

fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(content: &[u8], key: Option<&Key>) -> Vec<u8> {
        let mut sealer = Sealer::new(Vec::new(), "name", key).unwrap();
        sealer.write_all(content).unwrap();
        sealer.finish().unwrap()
    }

    fn opened(object: &[u8], name: &str, keys: &[Key]) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        Opener::new(object, name, keys)?.read_to_end(&mut content)?;
        Ok(content)
    }

    fn key(digit: &str) -> Key {
        Key::parse(&digit.repeat(64)).unwrap()
    }

    #[test]
    fn objects_survive_sealing() {
        for len in [0, 1, FRAME_BYTES - 1, FRAME_BYTES, 3 * FRAME_BYTES + 5] {
            let content: Vec<u8> = (0..len).map(|at| at as u8).collect();
            for key in [None, Some(key("a"))] {
                let object = sealed(&content, key.as_ref());
                let keys = [[super::tests::key("b")].as_slice(), key.as_slice()].concat();
                assert!(opened(&object, "name", &keys).unwrap() == content, "{len}");
            }
        }
    }

    /// Fault: a restore accepts a damaged, shortened or exchanged object.
    #[test]
    fn every_change_is_detected() {
        let contents = [&b"some content"[..], &[7; 100]];
        let cases = contents.map(|content| [(content, None), (content, Some(key("a")))]);
        for (content, key) in cases.into_iter().flatten() {
            let object = sealed(content, key.as_ref());
            assert!(opened(&object, "other", key.as_slice()).is_err());
            for at in 0..object.len() {
                // The salt of an object without encryption has no meaning.
                if key.is_none() && (16..48).contains(&at) {
                    continue;
                }
                for bit in 0..8 {
                    let mut damaged = object.clone();
                    damaged[at] ^= 1 << bit;
                    assert!(opened(&damaged, "name", key.as_slice()).is_err(), "byte {at}");
                }
                assert!(
                    opened(&object[..at], "name", key.as_slice()).is_err(),
                    "first {at} bytes"
                );
            }
        }
        // Two frames, of which the last is missing.
        let object = sealed(&vec![7; FRAME_BYTES + 1], None);
        let error = opened(&object[..object.len() - 9], "name", &[]).unwrap_err();
        assert_eq!(error.to_string(), "the object is incomplete");
    }

    #[test]
    fn repeated_content_shrinks_and_random_content_does_not_grow() {
        let mut random = support::SplitMix64(1);
        let noise: Vec<u8> = (0..2000).map(|_| random.next() as u8).collect();
        assert_eq!(sealed(&noise, None).len(), sealed(b"", None).len() + noise.len());
        let object = sealed(&noise.repeat(20), Some(&key("a")));
        assert!(object.len() < 2 * noise.len(), "{}", object.len());
    }

    #[test]
    fn format_1_is_read_and_a_newer_one_is_named() {
        let sum = crc32c::crc32c(b"name\0\0\0\0\0\0\0\0\x01old").to_le_bytes();
        let mut object = [b"QRTARCH1", &[0; 40][..], b"\x03\0\0\x80old", &sum].concat();
        assert_eq!(opened(&object, "name", &[]).unwrap(), b"old");
        // Readers of format 1 compare the whole magic.
        assert!(sealed(b"old", None)[..8] != object[..8]);
        object[7] = b'3';
        let error = opened(&object, "name", &[]).unwrap_err().to_string();
        assert!(error.contains("format 3: use the version"), "{error}");
    }

    #[test]
    fn a_missing_key_is_named() {
        let object = sealed(b"secret", Some(&key("a")));
        assert!(!object.windows(6).any(|window| window == b"secret"));
        let error = |keys: &[Key]| opened(&object, "name", keys).unwrap_err().to_string();
        assert!(error(&[]).contains("give --encryption-key-file") && lacks_key(&error(&[])));
        assert!(error(&[key("b")]).contains("another key"));
    }
}
