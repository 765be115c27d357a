//! The console's import: the steps of `quoratectl import --dry-run`, with a result that fits in memory.

use crate::key_file::upload::Upload;
use crate::prefix::{Cluster, Difference, Plan, RunError, Scope};
use bytes::Bytes;
use model::pb::quorate::attribution::v1::{ImportChange, PreviewImportResponse};
use std::io;
use std::path::Path;
use thiserror::Error;

/// The console's pages know these words, and then send a JSON file in parts.
pub(crate) const TOO_LARGE: &str = "the file is too large for the console; use quoratectl import";
/// Memory for a page of the cluster's keys, and for anchors.
pub(crate) const WORKING_BYTES: usize = 12 << 20;
const CHANGES_MAX: usize = 100_000;
/// The changes whose current value is shown, and its largest size.
const DIFFS_MAX: usize = 20;
const DIFF_BYTES_MAX: usize = 20_000;

/// Sets the memory that a preview may use in total.
pub(crate) type Reserve<'a> = &'a dyn Fn(usize) -> Result<(), PreviewError>;

/// The reason why a file has no preview.
#[derive(Debug, Error)]
pub enum PreviewError {
    /// The file or the request is wrong, ambiguous or too large.
    #[error("{0}")]
    File(String),
    #[error(transparent)]
    Cluster(#[from] RunError),
    #[error("the member has no memory for the preview at the moment; try again, or use quoratectl import")]
    NoMemory,
    /// The client has left, or the time is up.
    #[error("the preview takes too long for the console; use quoratectl import")]
    Stopped,
    #[error(
        "this member found no program in which to parse the file. Use quoratectl import. A program that embeds a member \
         can call quorate::member::enable_import_previews, or have the same version of quorate in its PATH"
    )]
    NoParser,
    /// The parser's process cannot start, or has crashed.
    #[error("the process that parses the file failed: {0}. Try again, or use quoratectl import")]
    Parser(String),
}

impl PreviewError {
    pub fn too_large() -> PreviewError {
        PreviewError::File(TOO_LARGE.to_owned())
    }
}

impl From<io::Error> for PreviewError {
    fn from(error: io::Error) -> PreviewError {
        PreviewError::File(error.to_string())
    }
}

impl Upload {
    /// Returns what an import would write. The response has no header. The servers accept `writes_max` writes in one
    /// transaction.
    pub fn preview(
        self,
        cluster: &mut dyn Cluster,
        writes_max: usize,
        temp_dir: &Path,
    ) -> Result<PreviewImportResponse, PreviewError> {
        let scope = Scope {
            revision: crate::prefix::revision(cluster, &self.range).map_err(RunError::from)?,
            range: self.range.clone(),
            prune: false,
            writes_max,
            temp_dir: temp_dir.to_owned(),
            message: String::new(),
        };
        let (mut response, mut current) = (PreviewImportResponse::default(), Vec::new());
        let plan = Plan::new(
            &mut self.keys(),
            &scope,
            cluster,
            &mut |_, difference| match difference {
                Difference::Unchanged => response.unchanged += 1,
                Difference::Leased => response.leased += 1,
                Difference::Change { before, .. } if current.len() < DIFFS_MAX => {
                    current.push(
                        before
                            .filter(|value| value.len() <= DIFF_BYTES_MAX)
                            .map(Bytes::copy_from_slice),
                    );
                }
                Difference::Change { .. } | Difference::ChangedAgain => {}
            },
        )?;
        let (prefix, mut notes) = (self.prefix.clone(), self.notes.clone());
        // The changes take the place of the file's keys in memory.
        drop((self, scope));
        if plan.writes() > CHANGES_MAX {
            return Err(PreviewError::too_large());
        }
        notes.extend(plan.rehearse(cluster)?);
        let mut current = current.into_iter();
        let mut changes = Vec::with_capacity(plan.writes());
        for kv in plan.versions() {
            let kv = kv?;
            changes.push(ImportChange {
                key: kv.key,
                value: kv.value,
                mod_revision: kv.modified,
                before: current.next().flatten(),
            });
        }
        Ok(PreviewImportResponse {
            changes,
            atomic: plan.is_atomic(),
            undo_prefixes: plan.undo_prefixes(&prefix),
            notes,
            ..response
        })
    }
}
