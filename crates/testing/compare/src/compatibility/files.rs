//! What a release stores besides keys, leases and users: authors, changes, tokens, compaction records, exports and setup folders.

pub mod authors;
pub mod changes;
pub mod compactions;
pub mod exports;
pub mod setup;
pub mod tokens;

use crate::compatibility::Build;
use anyhow::Result;
use std::path::Path;

/// Writes all of these files into `dir`, and has the release read them. Needs a version after 0.6.
pub async fn record(build: &Build, dir: &Path) -> Result<()> {
    authors::record(build, dir).await?;
    authors::check(build, &dir.join(authors::FILE)).await?;
    changes::record(build, dir).await?;
    changes::check(build, &dir.join(changes::FILE)).await?;
    compactions::record(build, dir).await?;
    compactions::check(build, &dir.join(compactions::FILE)).await?;
    tokens::record(build, dir).await?;
    tokens::check(build, &dir.join(tokens::FILE)).await?;
    exports::record(build, dir).await?;
    for file in exports::FILES {
        exports::check(build, &dir.join(file)).await?;
    }
    setup::record(build, dir)?;
    setup::check(build, &dir.join(setup::FILE)).await
}
