//! Predicts whether a cluster would accept a plan, without changing a key or raising an alarm.

use crate::prefix::batch::{Write, transaction, write_bytes};
use crate::prefix::cluster::{CallError, Cluster, RunError, call_error};
use crate::prefix::rehearsal::Rehearsal;
use crate::prefix::{Action, Plan, PlanBug, Revisions, probes};
use bytes::Bytes;
use model::Rejection;
use std::io;
use support::seeded_bugs::seeded_bug;

/// What servers charge against their quota for a put, besides its key and value.
const PUT_OVERHEAD_BYTES: u64 = 256;
const DENIED: CallError = CallError::Rejected(Rejection::PermissionDenied);

impl Plan {
    /// Fails if the cluster would refuse a write for its size, a missing permission or a quota. Returns warnings about
    /// what is not certain.
    pub fn rehearse(&self, cluster: &mut dyn Cluster) -> Result<Vec<String>, RunError> {
        let Some(first) = self.read().next().transpose()? else {
            return Ok(Vec::new());
        };
        let mut rehearsal = Rehearsal::new(cluster);
        let whole = self
            .is_atomic()
            .then(|| self.apply_atomically(&mut rehearsal, &mut Revisions::default(), &mut |_, _| {}));
        if !matches!(whole, Some(Ok(()))) {
            self.rehearse_in_parts(&mut rehearsal)?;
        }
        let is_understood = rehearsal.is_understood;
        let mut warnings = Vec::new();
        if !is_understood {
            warnings.extend(self.probe_permissions(cluster)?);
            warnings.extend(self.probe_sizes(cluster)?);
        }
        whole.unwrap_or(Ok(()))?;
        let needed = self.quota_bytes()?;
        if let Some(free) = cluster.free_bytes().filter(|free| needed > 0 && needed >= *free) {
            if !is_understood && (self.is_atomic() || free == 0) {
                return Err(call_error(&first.key, CallError::Rejected(Rejection::NoSpace)).into());
            }
            // Only an estimate, because stores compress their data and reuse free space.
            warnings.push(format!(
                "These changes need about {} KiB of space, but the cluster's quota leaves only {} KiB. They may stop \
                 halfway and raise the NOSPACE alarm. With compact-when-full, that only happens if the current data doesn't fit. \
                 Free some space, or raise quota-backend-bytes.",
                needed.div_ceil(1024),
                free / 1024
            ));
        }
        Ok(warnings)
    }

    /// Returns whether the user may write neither the first key nor the last.
    pub fn is_read_only(&self, cluster: &mut dyn Cluster) -> bool {
        let ends = self.read().take(1).chain(self.read().last());
        ends.flatten().all(|mut write| {
            write.value.clear();
            let (key, mut rehearsal) = (write.key.clone(), Rehearsal::new(cluster));
            match rehearsal.txn(transaction(&[write], None)) {
                Ok(_) if !rehearsal.is_understood => {
                    !cluster.permits_everything()
                        && probes::check_permission(cluster, &key, &key) == Err(DENIED)
                }
                result => result == Err(DENIED),
            }
        })
    }

    /// The batcher finds the key to blame. If the largest value fits, the others need not be sent.
    #[seeded_bug(PlanBug::RehearsalSkipsValues, Some(self.largest_bytes) => None)]
    fn rehearse_in_parts(&self, rehearsal: &mut Rehearsal<'_>) -> Result<(), RunError> {
        let mut ignore = |_: Action, _: &[u8]| {};
        let mut revisions = Revisions::default();
        let mut batcher = self.batcher(rehearsal, &mut revisions, &mut ignore);
        let mut largest = Some(self.largest_bytes);
        for write in self.read() {
            let mut write = write?;
            if largest
                .take_if(|bytes| *bytes == write_bytes(&write.key, &write.value))
                .is_none()
            {
                write.value.clear();
            }
            batcher.add(write)?;
        }
        Ok(batcher.flush()?)
    }

    /// Tries all keys as one range, and halves a range that is denied. Returns a warning if the cluster does not tell.
    #[seeded_bug(PlanBug::ProbeSkipsKeys, (middle + 1, last) => (last, last))]
    fn probe_permissions(&self, cluster: &mut dyn Cluster) -> Result<Option<String>, RunError> {
        if cluster.permits_everything() {
            return Ok(None);
        }
        let mut spans = vec![(0, self.writes() - 1)];
        while let Some((first, last)) = spans.pop() {
            let key = self.key(first)?;
            match probes::check_permission(cluster, &key, &self.key(last)?) {
                Ok(()) => {}
                Err(CallError::Rejected(_)) if first < last => {
                    // A user who can only read is found out with the first key.
                    let is_whole = last - first + 1 == self.writes();
                    let middle = if is_whole { first } else { first.midpoint(last) };
                    spans.push((middle + 1, last));
                    spans.push((first, middle));
                }
                Err(error @ CallError::Rejected(_)) => return Err(call_error(&key, error).into()),
                Err(error) => return Ok(Some(format!("The permissions could not be checked: {error}"))),
            }
        }
        Ok(None)
    }

    /// Tries the transactions that the batcher cannot split. Returns a warning if the cluster does not tell.
    fn probe_sizes(&self, cluster: &mut dyn Cluster) -> Result<Option<String>, RunError> {
        let is_largest = |write: &Write| write_bytes(&write.key, &write.value) == self.largest_bytes;
        let largest = self.read().find(|write| write.as_ref().map_or(true, is_largest));
        let mut transactions = vec![Vec::from_iter(largest.transpose()?)];
        if self.is_atomic() && self.writes() > 1 {
            transactions.push(self.read().collect::<io::Result<_>>()?);
        }
        for writes in transactions {
            match probes::check_size(cluster, &writes, self.tag()) {
                Ok(()) => {}
                Err(error @ CallError::Rejected(_)) => return Err(call_error(&writes[0].key, error).into()),
                // A proxy can have a limit of its own, which only the probe exceeds.
                Err(error) => return Ok(Some(format!("The size limit could not be checked: {error}"))),
            }
        }
        Ok(None)
    }

    fn key(&self, position: usize) -> io::Result<Bytes> {
        let write = self.read().nth(position).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(write?.key)
    }

    /// Returns the bytes that the writes count against the quota.
    #[seeded_bug(PlanBug::ForecastIgnoresOverhead, PUT_OVERHEAD_BYTES => 0)]
    fn quota_bytes(&self) -> io::Result<u64> {
        let bytes = |write: Write| match write.action {
            Action::Delete => 0,
            _ => PUT_OVERHEAD_BYTES + (write.key.len() + write.value.len()) as u64,
        };
        self.read().map(|write| write.map(bytes)).sum()
    }
}
