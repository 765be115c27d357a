//! A problem that a member finds in itself.

use crate::pb::quorate::console::v1::Finding;
use crate::pb::quorate::console::v1::finding::Kind;

impl Kind {
    /// Returns all kinds of this version.
    pub fn all() -> impl Iterator<Item = Kind> {
        (1..).map_while(|number| Kind::try_from(number).ok())
    }

    /// Returns a finding of this kind.
    pub fn found(self, detail: impl Into<String>) -> Finding {
        Finding {
            kind: self as i32,
            detail: detail.into(),
        }
    }
}
