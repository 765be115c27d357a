//! Memory for lists of users, roles, permissions and leased keys. Another thread or member builds them, so thousands of
//! calls could each have theirs before the first one is charged as a response.

use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use std::sync::Arc;
use tonic::{Request, Status};

/// Returns the account of the client that has sent a request.
pub(super) fn memory_of<T>(request: &Request<T>) -> Option<Arc<ConnectionMemory>> {
    request.extensions().get().cloned()
}

/// Waits until there is memory for a list of about `bytes`. Drop the charge when the list is there.
pub(super) async fn reserve(
    memory: Option<Arc<ConnectionMemory>>,
    bytes: usize,
) -> Result<Option<Charge>, Status> {
    let Some(memory) = memory.filter(|_| bytes >= SMALL_BYTES) else {
        return Ok(None);
    };
    // An estimate must not make a response too large.
    let bytes = bytes.min(memory.limit() / 2);
    let charge = Box::pin(memory.charge_in_turn(bytes)).await?;
    charge.note_complete();
    Ok(Some(charge))
}
