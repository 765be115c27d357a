//! Finds out whether a member still responds at all.
//!
//! The failover also leaves a member that only lacks a leader. That is no reason to give up a call that cannot be
//! repeated: such a member still sends its snapshot, and decides about its writes itself.
//!
//! When a member hangs, keep-alives, reads and watches move to another one after about two seconds. Writes, lock requests
//! and other streams that it has already received fail after about six. A watch that requires a leader is canceled after
//! five seconds without one.

use crate::call::messages;
use api::methods::Rpc;
use http::Request;
use http::header::{CONTENT_TYPE, TE};
use http_body_util::Full;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;

/// Time that a member has for its response.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which all calls share the result of a check.
const VALIDITY: Duration = Duration::from_millis(500);

/// The result of the last check of one member, and its time.
#[derive(Default)]
pub(crate) struct Liveness(Mutex<Option<(bool, Instant)>>);

impl Liveness {
    /// Returns whether the member responds to a health check, even if with an error.
    pub(crate) async fn responds(&self, channel: Channel) -> bool {
        let mut last = self.0.lock().await;
        if let Some((responds, _)) = last.filter(|(_, time)| time.elapsed() < VALIDITY) {
            return responds;
        }
        let request = Request::post(Rpc::HealthCheck.path())
            .header(CONTENT_TYPE, "application/grpc")
            .header(TE, "trailers")
            .body(Body::new(Full::new(messages::encode(&()))));
        let check = async {
            let response = channel.oneshot(request.ok()?).await.ok()?;
            // Read to the end, because a member closes a connection that resets too many streams.
            messages::receive(&mut response.into_body(), |_| Ok(()))
                .await
                .ok()
        };
        let responds = matches!(tokio::time::timeout(TIMEOUT, check).await, Ok(Some(_)));
        *last = Some((responds, Instant::now()));
        responds
    }
}
