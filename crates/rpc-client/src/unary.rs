//! All unary calls, and the server-streaming ones. The plain ones come from the table of methods.

use crate::{Client, Result, Retry};
use api::etcdserverpb::auth_client::AuthClient;
use api::etcdserverpb::cluster_client::ClusterClient;
use api::etcdserverpb::maintenance_client::MaintenanceClient;
use api::methods::{Effect, Rpc};
use api::quorate::console::v1::console_client::ConsoleClient;
use api::quorate::sites::v1::sites_client::SitesClient;
use model::pb::etcdserverpb::*;
use model::pb::quorate::console::v1 as console;
use model::pb::quorate::sites::v1 as sites;
use tonic::Streaming;

const fn retry(method: Rpc) -> Retry {
    match method.rules().effect {
        Effect::None => Retry::Idempotent,
        Effect::Atomic | Effect::Steps => Retry::Unsent,
    }
}

/// Defines the plain calls of a service, in a module that sees its messages.
macro_rules! service {
    () => {};
    ($($package:ident)::+, $module:ident::$client:ident; $($call:tt)*) => {
        mod $module {
            use super::{Client, Result, Rpc, retry};
            use api::$($package)::+::$module::$client;
            use model::pb::$($package)::+::*;

            impl Client {
                $(call!($client $call);)*
            }
        }
    };
}

macro_rules! call {
    ($client:ident [$(#[$doc:meta])* $method:ident Unary $name:ident($request:ty) -> $response:ty]) => {
        $(#[$doc])*
        pub async fn $name(&self, request: $request) -> Result<$response> {
            let bytes_max = self.options().response_bytes_max;
            self.unary(const { retry(Rpc::$method) }, request, move |channel, request| async move {
                $client::new(channel).max_decoding_message_size(bytes_max).$name(request).await
            })
            .await
        }
    };
    ($client:ident [$(#[$doc:meta])* $method:ident ServerStream $name:ident($request:ty) -> $response:ty]) => {
        $(#[$doc])*
        pub async fn $name(&self, request: $request) -> Result<tonic::Streaming<$response>> {
            const _: () = assert!(
                matches!(retry(Rpc::$method), crate::Retry::Idempotent),
                "opening a stream is always repeated, so it must have no effect"
            );
            let bytes_max = self.options().response_bytes_max;
            self.open(request, move |channel, request| async move {
                $client::new(channel).max_decoding_message_size(bytes_max).$name(request).await
            })
            .await
        }
    };
}

api::for_each_client!(service);

impl Client {
    /// Like [`Client::user_get`], and also returns whether the user has no password. etcd does not report that.
    #[doc(hidden)]
    pub async fn user_get_with_login(
        &self,
        request: AuthUserGetRequest,
    ) -> Result<(AuthUserGetResponse, bool)> {
        self.unary(Retry::Idempotent, request, |channel, request| async move {
            let response = AuthClient::new(channel).user_get(request).await?;
            let has_no_password = response.metadata().contains_key("quorate-no-password");
            Ok(response.map(|user| (user, has_no_password)))
        })
        .await
    }
}

/// Calls whose request can contain a password.
macro_rules! password_calls {
    ($($(#[$doc:meta])* $name:ident($request:ty) -> $answer:ty;)*) => {
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, request: $request) -> Result<$answer> {
                    if !request.password.is_empty() || !request.hashed_password.is_empty() {
                        for endpoint in self.failover().addresses() {
                            self.options().check_secrecy(&endpoint)?;
                        }
                    }
                    let bytes_max = self.options().response_bytes_max;
                    self.unary(Retry::Unsent, request, move |channel, request| async move {
                        AuthClient::new(channel).max_decoding_message_size(bytes_max).$name(request).await
                    })
                    .await
                }
            )*
        }
    };
}

password_calls! {
    /// Adds a user.
    user_add(AuthUserAddRequest) -> AuthUserAddResponse;
    /// Sets a user's password.
    user_change_password(AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse;
}

/// Calls that a status token suffices for, so that they work with a password and without a quorum.
macro_rules! status_calls {
    ($($(#[$doc:meta])* $client:ident $name:ident($request:ty) -> $answer:ty;)*) => {
        impl Client {
            $(
                $(#[$doc])*
                pub async fn $name(&self, request: $request) -> Result<$answer> {
                    let bytes_max = self.options().response_bytes_max;
                    self.for_status().unary(Retry::Idempotent, request, move |channel, request| async move {
                        $client::new(channel).max_decoding_message_size(bytes_max).$name(request).await
                    })
                    .await
                }
            )*
        }
    };
}

status_calls! {
    /// Lists the members.
    ClusterClient member_list(MemberListRequest) -> MemberListResponse;
    /// Returns the status of the endpoint.
    MaintenanceClient status(StatusRequest) -> StatusResponse;
    /// Returns the state of the endpoint as a member of a site.
    SitesClient state(sites::StateRequest) -> sites::StateResponse;
}

impl Client {
    /// Returns the state of the cluster and its problems, as a member with a leader sees it if the endpoints have one.
    pub async fn overview(&self, request: console::OverviewRequest) -> Result<console::OverviewResponse> {
        let (client, bytes_max) = (self.for_status(), self.options().response_bytes_max);
        let ask = || {
            client.unary(Retry::Idempotent, request, move |channel, request| async move {
                ConsoleClient::new(channel)
                    .max_decoding_message_size(bytes_max)
                    .overview(request)
                    .await
            })
        };
        let overview = ask().await?;
        match overview.leader == 0 && self.failover().find_leader().await {
            true => Ok(ask().await.unwrap_or(overview)),
            false => Ok(overview),
        }
    }

    /// Promotes the endpoint, which must be a replica, to the only voter of a new history.
    pub async fn promote_site(&self, request: sites::PromoteRequest) -> Result<sites::PromoteResponse> {
        let promote = |channel, request| async move { SitesClient::new(channel).promote(request).await };
        self.for_status().unary(Retry::Unsent, request, promote).await
    }

    /// Defragments the storage of the endpoint.
    pub async fn defragment(&self, request: DefragmentRequest) -> Result<DefragmentResponse> {
        // It has an effect, but a second run changes nothing.
        self.unary(Retry::Idempotent, request, |channel, request| async move {
            MaintenanceClient::new(channel).defragment(request).await
        })
        .await
    }

    /// Lists, raises or clears alarms.
    pub async fn alarm(&self, request: AlarmRequest) -> Result<AlarmResponse> {
        let retry = match request.action() {
            alarm_request::AlarmAction::Get => Retry::Idempotent,
            _ => Retry::Unsent,
        };
        self.unary(retry, request, |channel, request| async move {
            MaintenanceClient::new(channel).alarm(request).await
        })
        .await
    }

    /// Returns the status of the endpoint, with its program and version, such as `quorate/0.1.0`. etcd does not name
    /// itself.
    pub async fn status_and_program(&self) -> Result<(StatusResponse, Option<String>)> {
        self.for_status()
            .unary(
                Retry::Idempotent,
                StatusRequest {},
                |channel, request| async move {
                    let response = MaintenanceClient::new(channel).status(request).await?;
                    let program = response.metadata().get("server");
                    let program = program.and_then(|program| program.to_str().ok().map(str::to_owned));
                    Ok(response.map(|status| (status, program)))
                },
            )
            .await
    }

    /// Returns a snapshot of the endpoint's store, in chunks.
    pub async fn snapshot(&self) -> Result<Streaming<SnapshotResponse>> {
        Ok(self.snapshot_with_warning().await?.0)
    }

    /// Like [`Client::snapshot`], with the member's warning if the snapshot may lack acknowledged writes.
    pub async fn snapshot_with_warning(&self) -> Result<(Streaming<SnapshotResponse>, Option<String>)> {
        let bytes_max = self.options().response_bytes_max;
        self.open(SnapshotRequest {}, move |channel, request| async move {
            let mut service = MaintenanceClient::new(channel).max_decoding_message_size(bytes_max);
            let response = service.snapshot(request).await?;
            let warning = response.metadata().get("quorate-warning");
            let warning = warning.and_then(|text| text.to_str().ok()).map(str::to_owned);
            Ok(response.map(|chunks| (chunks, warning)))
        })
        .await
    }
}
