//! The fields of an overview that its struct does not have.

use crate::{Client, Result, Retry};
use http::uri::PathAndQuery;
use model::pb::quorate::console::v1::{Finding, OverviewExtension, OverviewRequest, ReplicaStatus};
use tonic::Status;
use tonic::client::Grpc;
use tonic_prost::ProstCodec;

impl Client {
    /// Returns the load and the latencies of each member after a time in milliseconds since 1970, as the endpoint has
    /// recorded them.
    pub async fn member_samples(&self, after_ms: i64) -> Result<OverviewExtension> {
        let request = OverviewRequest {
            local: true,
            with_timeline: true,
            samples_after_ms: after_ms,
        };
        self.overview_extension(request).await
    }

    /// Returns the lags of the replicas that respond to the endpoint.
    pub async fn replicas(&self) -> Result<Vec<ReplicaStatus>> {
        Ok(self
            .overview_extension(OverviewRequest::default())
            .await?
            .replicas)
    }

    /// Returns the problems that the endpoint knows of itself.
    #[doc(hidden)]
    pub async fn findings(&self) -> Result<Vec<Finding>> {
        let request = OverviewRequest {
            local: true,
            ..Default::default()
        };
        let health = self.overview_extension(request).await?.health;
        Ok(health.into_iter().flat_map(|member| member.findings).collect())
    }

    /// Returns all fields of an overview that its struct does not have.
    #[doc(hidden)]
    pub async fn overview_extension(&self, request: OverviewRequest) -> Result<OverviewExtension> {
        let (client, bytes_max) = (self.for_status(), self.options().response_bytes_max);
        client
            .unary(Retry::Idempotent, request, move |channel, request| async move {
                let mut grpc = Grpc::new(channel).max_decoding_message_size(bytes_max);
                grpc.ready()
                    .await
                    .map_err(|error| Status::unavailable(error.to_string()))?;
                let path = PathAndQuery::from_static("/quorate.console.v1.Console/Overview");
                grpc.unary(request, path, ProstCodec::default()).await
            })
            .await
    }
}
