//! Parts of the overview, as the endpoint itself sees them.

use crate::{Client, Result, Retry};
use api::quorate::console::v1::console_client::ConsoleClient;
use model::pb::quorate::console::v1::{Finding, OverviewRequest, OverviewResponse, ReplicaStatus};

impl Client {
    /// Returns the lags of the replicas that respond to the endpoint.
    pub async fn replicas(&self) -> Result<Vec<ReplicaStatus>> {
        Ok(self
            .overview_of_endpoint(OverviewRequest::default())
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
        let health = self.overview_of_endpoint(request).await?.health;
        Ok(health.into_iter().flat_map(|member| member.findings).collect())
    }

    async fn overview_of_endpoint(&self, request: OverviewRequest) -> Result<OverviewResponse> {
        let bytes_max = self.options().response_bytes_max;
        self.for_status()
            .unary(Retry::Idempotent, request, move |channel, request| async move {
                ConsoleClient::new(channel)
                    .max_decoding_message_size(bytes_max)
                    .overview(request)
                    .await
            })
            .await
    }
}
