//! Lists locks and elections, without the services whose instances have keys of the same form.

use super::observations;
use crate::services::console::call::Call;
use crate::shared::Shared;
use bytes::Bytes;
use console::pb::{LockClaim, LockQueue, LocksRequest, LocksResponse};
use console::{Leases, Query, QueryError};
use model::LeaseId;
use node::attribution::pb::leased_key::Origin;
use node::attribution::{lock_name, pb};
use prost::Message;
use std::collections::BTreeMap;
use tonic::Status;

/// The leases of a member, without the keys that it knows to be registrations. These would fill the pages of the response.
struct WithoutRegistrations {
    leases: Box<dyn Leases>,
    node: node::Handle,
}

impl Leases for WithoutRegistrations {
    fn list(
        &self,
        reserve: &mut dyn FnMut(usize) -> Result<(), QueryError>,
    ) -> Result<Vec<LeaseId>, QueryError> {
        self.leases.list(reserve)
    }

    fn keys(
        &self,
        leases: &[LeaseId],
        visit: &mut dyn FnMut(LeaseId, &[u8]) -> bool,
    ) -> Result<(), QueryError> {
        for lease in leases {
            let ledger = self.node.ledger().lock();
            self.leases.keys(&[*lease], &mut |lease, key| {
                // The empty key is no claim, but counts toward the limit for a lease.
                let is_registration = ledger.origin(key) == Origin::Registration;
                visit(lease, if is_registration { b"" } else { key })
            })?;
        }
        Ok(())
    }
}

pub(in crate::services::console) async fn locks(
    shared: &Shared,
    call: &Call,
    request: LocksRequest,
) -> Result<LocksResponse, Status> {
    let leases = Box::new(WithoutRegistrations {
        leases: call.leases(),
        node: shared.node.clone(),
    });
    let query = Query::locks(request, leases, call.host()?);
    let mut response = call.unary(query).await?.into_inner();
    let _charge = call.charge(2 * response.encoded_len())?;
    let origins = origins(shared, &response.locks).await;
    let origin = |claim: &LockClaim| origins.get(&claim.key).copied().unwrap_or_default();
    response.locks.retain_mut(|lock| {
        let is_election = claims(lock).any(|claim| origin(claim) == Origin::Campaign);
        lock.is_election = is_election;
        claims(lock).any(|claim| origin(claim) != Origin::Registration)
    });
    Ok(response)
}

/// Returns the entries of a queue, without the other key that they may wait for.
fn claims(lock: &LockQueue) -> impl Iterator<Item = &LockClaim> {
    let is_claim = |claim: &&LockClaim| {
        lease::lock::Queue::name_of(&claim.key, LeaseId(claim.lease)) == Some(&lock.name)
    };
    lock.claims.iter().filter(is_claim)
}

/// Returns the origins of the claims with a value. The other members remember those from before a restart of this one.
async fn origins(shared: &Shared, locks: &[LockQueue]) -> BTreeMap<Bytes, Origin> {
    let mut origins = BTreeMap::new();
    let mut request = pb::ObservationsRequest {
        applied_index: shared.node.applied().0,
        ..Default::default()
    };
    for claim in locks.iter().flat_map(claims) {
        let origin = shared.node.ledger().lock().origin(&claim.key);
        if origin != Origin::Unknown {
            origins.insert(claim.key.clone(), origin);
        } else if !claim.value.is_empty() && lock_name(&claim.key, claim.lease).is_some() {
            request.keys.push(pb::LeasedKey {
                key: claim.key.clone(),
                ..Default::default()
            });
        }
    }
    if request.keys.is_empty() {
        return origins;
    }
    for report in observations::of_peers(shared, &request).await.0 {
        let answers = request.keys.iter().zip(report.keys);
        let known = answers.filter(|(_, answer)| answer.origin() != Origin::Unknown);
        origins.extend(known.map(|(question, answer)| (question.key.clone(), answer.origin())));
    }
    origins
}
