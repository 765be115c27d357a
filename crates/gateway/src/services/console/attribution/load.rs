//! Ranks users and prefixes by their load on the whole cluster.

use super::observations;
use crate::shared::Shared;
use crate::status::status;
use admission::memory::ConnectionMemory;
use model::KeyRange;
use node::attribution::{fold_prefixes, pb, sum_rows, top_rows};
use std::sync::Arc;
use tonic::{Request, Status};

/// Memory for the full rankings of one member.
const REPORT_BYTES: usize = 1 << 20;

pub(super) async fn load(
    shared: &Shared,
    request: Request<pb::LoadRequest>,
) -> Result<pb::LoadResponse, Status> {
    let node = &shared.node;
    let message = *request.get_ref();
    let bytes = (REPORT_BYTES * node.cluster().members().count()).min(shared.memory.limit() / 4);
    let memory = request.extensions().get::<Arc<ConnectionMemory>>();
    let _charge = memory.map(|memory| memory.charge(bytes)).transpose()?;
    let (reports, missing_members) = if message.local {
        Default::default()
    } else {
        let request = pb::ObservationsRequest {
            load: Some(message),
            ..Default::default()
        };
        observations::of_peers(shared, &request).await
    };
    let mut all = shared.load.report(message.totals, shared.started.elapsed());
    for report in reports {
        all.users.extend(report.users);
        all.anonymous.extend(report.anonymous);
        all.prefixes.extend(report.prefixes);
    }
    let caller = shared.caller(&request).await?;
    node.logins().authorize_user(&caller).map_err(status)?;
    let restricted = node.logins().authorize_root(&caller).is_err();
    // Filtered before folding and ranking, whose results would otherwise reveal something about the hidden rows.
    if restricted {
        all.users.retain(|row| row.name == caller.username);
        all.prefixes.retain(|row| {
            node.keys()
                .authorize_watch(&KeyRange::prefix(row.name.clone()), &caller)
                .is_ok()
        });
    } else {
        all.users.extend(all.anonymous);
    }
    let limit = if message.limit > 0 {
        message.limit.min(100) as usize
    } else {
        10
    };
    Ok(pb::LoadResponse {
        header: Some(shared.header()),
        users: top_rows(sum_rows(all.users), limit),
        prefixes: top_rows(fold_prefixes(&sum_rows(all.prefixes)), limit),
        restricted,
        missing_members,
    })
}
