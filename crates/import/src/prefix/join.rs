//! A merge join of sorted saved keys with the keys of the cluster.

use crate::prefix::cluster::{Cluster, Error};
use crate::prefix::pages::Pages;
use mvcc::Kv;

/// The versions of one key.
pub(crate) enum Pair {
    /// A saved key, and its version in the cluster.
    Saved(Kv, Option<Kv>),
    /// A key that only the cluster has.
    Extra(Kv),
}

/// The part of the join that ends with one saved key.
pub(crate) struct Join {
    saved: Option<Kv>,
    is_done: bool,
}

impl Join {
    /// Covers the keys up to and including `saved`. `None` stands for the end of the range.
    pub(crate) fn up_to(saved: Option<Kv>) -> Join {
        Join {
            saved,
            is_done: false,
        }
    }

    /// Returns the next pair.
    pub(crate) fn pair(
        &mut self,
        live: &mut Pages,
        cluster: &mut dyn Cluster,
    ) -> Result<Option<Pair>, Error> {
        if self.is_done {
            return Ok(None);
        }
        let limit = self.saved.as_ref().map(|saved| &saved.key);
        match live.pop_if(cluster, |key| limit.is_none_or(|limit| key <= limit))? {
            Some(live) if Some(&live.key) != limit => Ok(Some(Pair::Extra(live))),
            live => {
                self.is_done = true;
                Ok(self.saved.take().map(|saved| Pair::Saved(saved, live)))
            }
        }
    }
}
