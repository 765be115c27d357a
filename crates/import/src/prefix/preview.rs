//! The console's rollbacks and deletions: the steps of `quoratectl rollback --dry-run`, with a result that fits in memory.

use crate::prefix::cluster::{RunError, call_error, revision};
use crate::prefix::{Change, ChangeError, Difference, History, Pages, Plan, Revisions, Scope, Sorter};
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::pb::quorate::attribution::v1::{KeyWrite, PreviewRollbackRequest, PreviewRollbackResponse};
use model::{KeyRange, Rejection};
use std::io;
use std::path::Path;
use thiserror::Error;

/// Memory for a page of the cluster's keys, and for sorting.
pub const WORKING_BYTES: usize = 12 << 20;
const WRITES_MAX: usize = 100_000;
/// The most that is read from the past. It passes through a temporary file.
pub const PREVIEW_BYTES_MAX: usize = 100 << 20;
/// The keys that are named or shown with their values, and the largest size of such a value.
const SHOWN_MAX: usize = 20;
const SHOWN_BYTES_MAX: usize = 20_000;

/// The reason why a rollback has no preview.
#[derive(Debug, Error)]
pub enum RollbackError {
    #[error("{0}")]
    Request(&'static str),
    #[error("this is too large for the console; use quoratectl {0}")]
    TooLarge(String),
    #[error("the member has no memory for the preview at the moment; try again, or use quoratectl")]
    NoMemory,
    #[error(transparent)]
    Change(#[from] ChangeError),
}

impl RollbackError {
    /// Returns the rejection that has the same meaning.
    pub fn rejection(&self) -> Option<Rejection> {
        match self {
            RollbackError::Change(ChangeError::Restricted) => Some(Rejection::PermissionDenied),
            RollbackError::Change(ChangeError::Compacted(_)) => Some(Rejection::Compacted),
            RollbackError::Change(ChangeError::Run(error)) => error.rejection(),
            _ => None,
        }
    }
}

impl From<RunError> for RollbackError {
    fn from(error: RunError) -> RollbackError {
        ChangeError::Run(error).into()
    }
}

/// The limits of a preview.
pub struct PreviewLimits<'a> {
    /// Writes that the servers accept in one transaction, at most.
    pub writes_max: usize,
    pub temp_dir: &'a Path,
    /// Sets the memory that the preview uses in total, and returns whether there is that much.
    pub reserve: &'a dyn Fn(usize) -> bool,
}

/// Returns what a rollback would write. The response has no header.
pub fn preview_rollback(
    cluster: &mut dyn History,
    request: &PreviewRollbackRequest,
    limits: &PreviewLimits<'_>,
) -> Result<PreviewRollbackResponse, RollbackError> {
    let reserve = |bytes| {
        (limits.reserve)(bytes)
            .then_some(())
            .ok_or(RollbackError::NoMemory)
    };
    reserve(WORKING_BYTES)?;
    let mut response = PreviewRollbackResponse::default();
    let (plan, current) = match compare(cluster, request, limits, &mut response) {
        Err(RollbackError::Change(ChangeError::Run(RunError::Spool(error))))
            if error.kind() == io::ErrorKind::FileTooLarge =>
        {
            return Err(too_large(request));
        }
        result => result?,
    };
    if plan.writes() > WRITES_MAX || plan.bytes > PREVIEW_BYTES_MAX {
        return Err(too_large(request));
    }
    reserve(WORKING_BYTES + plan.bytes + plan.writes() * size_of::<KeyWrite>())?;
    match plan.rehearse(cluster) {
        Err(error)
            if error.rejection() == Some(Rejection::PermissionDenied) && plan.is_read_only(cluster) =>
        {
            let note = "You may only read these keys, so you cannot apply these changes yourself.";
            response.notes.push(note.to_owned());
        }
        warnings => response.notes.extend(warnings?),
    }
    let mut current = current.into_iter();
    for kv in plan.versions() {
        let kv = kv.map_err(RunError::from)?;
        response.writes.push(KeyWrite {
            key: kv.key,
            value: (kv.version != 0).then_some(kv.value),
            mod_revision: kv.modified,
            before: current.next().flatten(),
        });
    }
    response.atomic = plan.is_atomic();
    Ok(response)
}

fn too_large(request: &PreviewRollbackRequest) -> RollbackError {
    RollbackError::TooLarge(match (request.delete_all, request.to_revision) {
        (true, _) => "del --prefix".to_owned(),
        (_, 0) => format!("rollback --change {:.200}", request.change),
        (_, revision) => format!("rollback with --to-revision {revision}"),
    })
}

/// Returns the plan and the current values of its first keys, and counts the other keys in `response`.
fn compare(
    cluster: &mut dyn History,
    request: &PreviewRollbackRequest,
    limits: &PreviewLimits<'_>,
    response: &mut PreviewRollbackResponse,
) -> Result<(Plan, Vec<Option<Bytes>>), RollbackError> {
    let mut range = KeyRange::prefix(request.prefix.clone());
    let mut change = None;
    let mut old = Sorter::new(limits.temp_dir);
    match (request.change.as_str(), request.to_revision, request.delete_all) {
        (named, 0, false) => {
            let named: Revisions = named.parse().map_err(RollbackError::Request)?;
            let named = if request.exact { named.exact() } else { named };
            let found = Change::read(cluster, &named, &request.prefix, limits.temp_dir)?;
            range = found.range.clone();
            response.message = found.message.clone();
            response.notes.extend(found.warning.clone());
            change = Some(found);
        }
        _ if request.prefix.is_empty() => return Err(RollbackError::Request("the prefix is empty")),
        ("", revision @ 1.., false) => download(cluster, &range, revision, &mut old)?,
        ("", 0, true) if count(cluster, &range)? > WRITES_MAX as i64 => return Err(too_large(request)),
        ("", 0, true) => {}
        _ => {
            return Err(RollbackError::Request(
                "set one of change, to_revision and delete_all",
            ));
        }
    }
    let scope = Scope {
        revision: revision(cluster, &range).map_err(RunError::from)?,
        range,
        prune: true,
        writes_max: limits.writes_max,
        temp_dir: limits.temp_dir.to_owned(),
        message: String::new(),
    };
    let mut current = Vec::new();
    let mut report = |key: &[u8], difference: Difference<'_>| {
        let (count, keys) = match difference {
            Difference::Unchanged => return response.unchanged += 1,
            Difference::Leased => (&mut response.leased, &mut response.leased_keys),
            Difference::ChangedAgain => (&mut response.changed_again, &mut response.changed_again_keys),
            Difference::Change { before, .. } => {
                if current.len() < SHOWN_MAX {
                    let shown = before.filter(|value| value.len() <= SHOWN_BYTES_MAX);
                    current.push(shown.map(Bytes::copy_from_slice));
                }
                return;
            }
        };
        *count += 1;
        if keys.len() < SHOWN_MAX {
            keys.push(Bytes::copy_from_slice(&key[..key.len().min(SHOWN_BYTES_MAX)]));
        }
    };
    let plan = match change {
        Some(change) => Plan::undo(&change, &scope, cluster, &mut report)?,
        None => {
            let old = old.finish().map_err(RunError::from)?;
            Plan::new(&mut old.iter(), &scope, cluster, &mut report)?
        }
    };
    Ok((plan, current))
}

fn count(cluster: &mut dyn History, range: &KeyRange) -> Result<i64, RunError> {
    let response = cluster.range(RangeRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        count_only: true,
        ..RangeRequest::default()
    });
    Ok(response
        .map_err(|source| call_error(range.start(), source))?
        .count)
}

fn download(
    cluster: &mut dyn History,
    range: &KeyRange,
    revision: i64,
    old: &mut Sorter,
) -> Result<(), RunError> {
    let (mut pages, mut bytes) = (Pages::new(range, revision), 0);
    while let Some(kv) = pages.pop(cluster)? {
        bytes += kv.encoded.len();
        if bytes > PREVIEW_BYTES_MAX {
            return Err(io::Error::from(io::ErrorKind::FileTooLarge).into());
        }
        old.push(kv)?;
    }
    Ok(())
}
