//! Notices a prefix that lacks its slash: `config/shop` also matches all of `config/shop-eu/`.

use crate::prefix::quote;

/// The keys that a run has seen inside and beside the folder that its prefix names.
pub struct Neighbours {
    prefix: Vec<u8>,
    has_folder: bool,
    first_written: Option<Vec<u8>>,
    are_meant: bool,
}

impl Neighbours {
    pub fn new(prefix: &[u8]) -> Neighbours {
        Neighbours {
            prefix: prefix.to_vec(),
            has_folder: false,
            first_written: None,
            are_meant: prefix.last().is_none_or(|last| *last == b'/'),
        }
    }

    /// Returns whether the prefix can still turn out to be a slip.
    pub fn is_doubtful(&self) -> bool {
        !self.are_meant
    }

    /// Takes each key. `is_written` says that the run changes it only because it has the prefix.
    pub fn add(&mut self, key: &[u8], is_written: bool) {
        match key.get(self.prefix.len()) {
            None => {}
            Some(b'/') => self.has_folder = true,
            Some(_) if is_written && self.first_written.is_none() => self.first_written = Some(key.to_vec()),
            Some(_) => {}
        }
    }

    /// Fails if there is such a folder, and the run would change keys beside it.
    pub fn check(&self) -> Result<(), String> {
        let Some(key) = self
            .first_written
            .as_ref()
            .filter(|_| self.has_folder && !self.are_meant)
        else {
            return Ok(());
        };
        Err(format!(
            "the prefix {} would also change {}. You probably mean {}. If not, add --exact-prefix",
            quote(&self.prefix),
            quote(key),
            quote(&[&self.prefix[..], b"/"].concat())
        ))
    }
}
