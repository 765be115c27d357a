//! The place of a value in its document.

use crate::sink::Leaf;
use std::io::{Error, Result};

/// Each level keeps its own copy of the name.
const NESTED_BYTES_MAX: usize = 32 << 10;

/// The way from the root of a document to a value. The default is the root.
#[derive(Clone, Default)]
pub struct Path {
    name: Vec<u8>,
    /// With the place in `name` at which each one ends.
    steps: Vec<(usize, Step)>,
}

/// A part of a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// A name in a mapping, and how it is written.
    Name(Leaf),
    /// A position in a list.
    Position,
}

impl Path {
    /// Returns a name such as `db/hosts/0`. Traefik and confd expect this layout.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the parts of the name, which may contain slashes themselves.
    pub fn steps(&self) -> impl Iterator<Item = (&[u8], Step)> {
        let mut start = 0;
        let steps = self.steps.iter();
        steps.map(move |&(end, step)| (&self.name[std::mem::replace(&mut start, end + 1)..end], step))
    }

    pub(crate) fn depth(&self) -> usize {
        self.steps.len()
    }

    /// Returns the path of an entry of this mapping.
    pub fn entry(&self, name: impl AsRef<[u8]>, written: Leaf) -> Result<Path> {
        self.below(name.as_ref(), Step::Name(written))
    }

    pub(crate) fn element(&self, position: u64) -> Result<Path> {
        self.below(position.to_string().as_bytes(), Step::Position)
    }

    fn below(&self, part: &[u8], step: Step) -> Result<Path> {
        let name = match self.depth() {
            0 => part.to_vec(),
            _ if self.name.len() + part.len() < NESTED_BYTES_MAX => [&self.name, &b"/"[..], part].concat(),
            _ => return Err(Error::other("the name of a nested value is longer than 32 KiB")),
        };
        let steps = [&self.steps[..], &[(name.len(), step)]].concat();
        Ok(Path { name, steps })
    }

    /// Returns the memory that the path takes.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Path>() + self.name.len() + size_of_val(&self.steps[..])
    }
}
