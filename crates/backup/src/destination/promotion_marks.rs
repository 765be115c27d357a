//! The files `promoted-FOUNDING`, through which a promoted standby site reaches the members of the old one. They never expire.

use crate::{Destination, Error, Key, Opener, Result, Sealer};
use object_store::ObjectStoreExt;
use std::io::{Read, Write};

fn name(founding: u128) -> String {
    format!("promoted-{founding:032x}")
}

impl Destination {
    /// Returns the content of the mark that replaces a founding, if there is one.
    pub(crate) async fn promotion_mark(&self, founding: u128, key: Option<&Key>) -> Result<Option<Vec<u8>>> {
        let name = name(founding);
        let sealed = match self.store.get().get(&self.path(&name)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            response => response?.bytes().await?,
        };
        let (keys, mut content) = (Vec::from_iter(key.cloned()), Vec::new());
        let read =
            Opener::new(&sealed[..], &name, &keys).and_then(|mut opener| opener.read_to_end(&mut content));
        read.map_err(|error| Error::object(&name, error))?;
        Ok(Some(content))
    }

    /// Stores the mark that replaces a founding.
    pub(crate) async fn put_promotion_mark(
        &self,
        founding: u128,
        content: &[u8],
        key: Option<&Key>,
    ) -> Result<()> {
        let name = name(founding);
        let mut sealer = Sealer::new(Vec::new(), &name, key)?;
        sealer.write_all(content)?;
        let sealed = sealer.finish()?;
        self.put_file(&name, sealed.into()).await
    }
}
