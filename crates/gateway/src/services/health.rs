//! The `grpc.health.v1` service. It reports the status of the whole server under the empty service name.
//!
//! A member that cannot call its leader is not serving: it answers reads, but the leases of its clients would expire.

use crate::messages::responses::Responses;
use crate::shared::Shared;
use futures::stream;
use std::collections::HashMap;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse, health_server};

pub(crate) struct Health(pub Arc<Shared>);

impl Shared {
    fn serving(&self, defragmentations: usize) -> HealthCheckResponse {
        let serving = (defragmentations == 0 || !self.options.not_serving_on_defragment)
            && !*self.node.unreachable_leader_watch().borrow();
        response(if serving {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        })
    }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse {
        status: status.into(),
    }
}

#[async_trait]
impl health_server::Health for Health {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !request.get_ref().service.is_empty() {
            return Err(Status::not_found("unknown service"));
        }
        let running = *self.0.defragmenting.borrow();
        Ok(Response::new(self.0.serving(running)))
    }

    type WatchStream = Responses<HealthCheckResponse>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        if !request.get_ref().service.is_empty() {
            // The service could be registered later. The specification requires that the stream stays open.
            let unknown = stream::once(async { Ok(response(ServingStatus::ServiceUnknown)) });
            return Ok(Response::new(Box::pin(futures::StreamExt::chain(
                unknown,
                stream::pending(),
            ))));
        }
        let running = self.0.defragmenting.subscribe();
        let unreachable = self.0.node.unreachable_leader_watch();
        let state = (Arc::clone(&self.0), running, unreachable, None);
        let changes = stream::unfold(state, |(shared, mut running, mut unreachable, last)| async move {
            loop {
                let now = shared.serving(*running.borrow_and_update());
                if last.as_ref() != Some(&now) {
                    return Some((Ok(now), (shared, running, unreachable, Some(now))));
                }
                tokio::select! {
                    changed = running.changed() => changed.ok()?,
                    changed = unreachable.changed() => changed.ok()?,
                }
            }
        });
        Ok(Response::new(Box::pin(changes)))
    }
}

/// Request of the newer `List` method, which the generated service does not contain yet.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HealthListRequest {}

/// The status of all services.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HealthListResponse {
    #[prost(map = "string, message", tag = "1")]
    statuses: HashMap<String, HealthCheckResponse>,
}

impl Health {
    pub(crate) async fn list(
        &self,
        _: Request<HealthListRequest>,
    ) -> Result<Response<HealthListResponse>, Status> {
        let running = *self.0.defragmenting.borrow();
        let statuses = HashMap::from([(String::new(), self.0.serving(running))]);
        Ok(Response::new(HealthListResponse { statuses }))
    }
}
