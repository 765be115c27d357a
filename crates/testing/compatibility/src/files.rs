//! The files of a release that hold no replicated data: a member's authors, exports, and the folder of a production setup.

pub mod authors;
pub mod exports;
pub mod setup;

use crate::Build;
use anyhow::Result;
use std::path::Path;

/// Writes all of these files into `dir`, and has the release read them. Needs version 0.5 or later.
pub async fn record(build: &Build, dir: &Path) -> Result<()> {
    authors::record(build, dir).await?;
    authors::check(build, &dir.join(authors::FILE)).await?;
    exports::record(build, dir).await?;
    for file in exports::FILES {
        exports::check(build, &dir.join(file)).await?;
    }
    setup::record(build, dir)?;
    setup::check(build, &dir.join(setup::FILE)).await
}
