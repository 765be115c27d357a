//! The console's import: the steps of `quoratectl import --dry-run`, with a result that fits in memory.

use crate::options::{Nesting, Options};
use crate::read::read;
use bytes::Bytes;
use flate2::read::GzDecoder;
use model::pb::quorate::attribution::v1::{ImportChange, PreviewImportRequest, PreviewImportResponse};
use restore_prefix::{Cluster, Difference, Plan, RunError, Scope};
use std::io::{self, Read};
use std::path::PathBuf;

const FILE_BYTES_MAX: u64 = 16 << 20;
const CHANGES_MAX: usize = 100_000;
/// The changes whose current value is shown, and its largest size.
const DIFFS_MAX: usize = 20;
const DIFF_BYTES_MAX: usize = 20_000;
/// Memory for a page of the cluster's keys, and for anchors.
const WORKING_BYTES: usize = 12 << 20;

/// The reason why a file cannot be imported.
#[derive(Debug)]
pub enum PreviewError {
    /// The file or the request is wrong, ambiguous or too large.
    File(String),
    Cluster(RunError),
}

/// The surroundings of a preview.
pub struct Previewer<'a> {
    pub cluster: &'a mut dyn Cluster,
    /// Writes that the servers accept in one transaction.
    pub writes_max: usize,
    pub temp_dir: PathBuf,
    /// Returns whether the preview may use this much memory in total.
    pub reserve: &'a dyn Fn(usize) -> bool,
}

impl Previewer<'_> {
    /// Returns what an import would write. The response has no header.
    pub fn preview(self, request: &PreviewImportRequest) -> Result<PreviewImportResponse, PreviewError> {
        let invalid = |error: io::Error| PreviewError::File(error.to_string());
        let too_large =
            || PreviewError::File("the file is too large for the console; use quoratectl import".to_owned());
        let file = || GzDecoder::new(&request.file[..]).take(FILE_BYTES_MAX + 1);
        let size = io::copy(&mut file(), &mut io::sink()).map_err(invalid)?;
        if size > FILE_BYTES_MAX
            || request.prefix.len() > 4096
            || !(self.reserve)(WORKING_BYTES + 5 * size as usize)
        {
            return Err(too_large());
        }
        let contents = read(&mut file(), &self.options(request)?, &mut || {}).map_err(invalid)?;
        // Checked before the comparison, which would write all keys to a temporary file.
        let bytes = contents.keys().try_fold(WORKING_BYTES, |sum, kv| {
            let sum = sum + 2 * kv.ok()?.encoded.len() + size_of::<ImportChange>();
            (sum as u64 <= 8 * FILE_BYTES_MAX).then_some(sum)
        });
        if !bytes.is_some_and(self.reserve) {
            return Err(too_large());
        }
        let range = contents.range(false);
        let scope = Scope {
            revision: restore_prefix::revision(self.cluster, &range)
                .map_err(|error| PreviewError::Cluster(error.into()))?,
            range,
            prune: false,
            writes_max: self.writes_max,
            temp_dir: self.temp_dir,
        };
        let (mut response, mut current) = (PreviewImportResponse::default(), Vec::new());
        let plan = Plan::new(
            &mut contents.keys(),
            &scope,
            self.cluster,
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
                Difference::Change { .. } => {}
            },
        );
        let plan = plan.map_err(PreviewError::Cluster)?;
        if plan.writes() > CHANGES_MAX {
            return Err(too_large());
        }
        plan.rehearse(self.cluster).map_err(PreviewError::Cluster)?;
        let mut current = current.into_iter();
        let mut change = |kv: restore_prefix::Kv| ImportChange {
            key: kv.key,
            value: kv.value,
            mod_revision: kv.modified,
            before: current.next().flatten(),
        };
        Ok(PreviewImportResponse {
            changes: plan
                .versions()
                .map(|kv| kv.map(&mut change))
                .collect::<io::Result<_>>()
                .map_err(invalid)?,
            atomic: plan.is_atomic(),
            undo_prefixes: plan.undo_prefixes(&contents.prefix),
            notes: contents.notes,
            ..response
        })
    }

    fn options(&self, request: &PreviewImportRequest) -> Result<Options, PreviewError> {
        let format = Some(&request.format).filter(|format| !format.is_empty());
        Ok(Options {
            name: request.name.clone().into(),
            format: format
                .map(|format| format.parse())
                .transpose()
                .map_err(PreviewError::File)?,
            default_prefix: request.prefix.to_vec(),
            exact_prefix: request.exact_prefix,
            nesting: match (&request.as_key[..], request.flatten) {
                ([], false) => Nesting::Undecided,
                ([], true) => Nesting::Flatten,
                (name, _) => Nesting::AsKey(name.to_vec()),
            },
            document: Some(request.document).filter(|number| *number > 0),
            held_bytes_max: WORKING_BYTES / 4,
            total_bytes_max: 2 * FILE_BYTES_MAX,
            temp_dir: self.temp_dir.clone(),
            ..Options::default()
        })
    }
}
