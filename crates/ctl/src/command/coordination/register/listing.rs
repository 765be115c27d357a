//! The key of an instance, which comes and goes.

use crate::exit::{Failure, Result};
use bytes::Bytes;
use futures::future::{FutureExt, LocalBoxFuture};
use model::{Code, Rejection, sentences};
use quorate_client::{Client, Error, Registration, RegistrationState, Updates};
use rpc_client::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use rpc_client::pb::etcdserverpb::{Compare, PutRequest, RequestOp, TxnRequest, request_op::Request};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Time for clients to notice that the key is gone, before the server is told to stop.
const DRAIN: Duration = Duration::from_secs(1);

/// All methods are safe to cancel. The next call finishes the change that was under way, so changes never overlap.
pub(super) struct Listing {
    client: Client,
    key: Bytes,
    value: Bytes,
    /// Time limit for each change.
    timeout: Duration,
    state: State,
    change: Option<LocalBoxFuture<'static, Result<State>>>,
}

enum State {
    Listed(Registration),
    /// With the time of the removal, if the cluster has confirmed one.
    Unlisted(Option<Instant>),
}

impl Listing {
    pub(super) fn new(client: Client, key: &[u8], value: &[u8], timeout: Duration) -> Listing {
        Listing {
            client,
            key: Bytes::copy_from_slice(key),
            value: Bytes::copy_from_slice(value),
            timeout,
            state: State::Unlisted(None),
            change: None,
        }
    }

    pub(super) fn name(&self) -> String {
        String::from_utf8_lossy(&self.key).into_owned()
    }

    /// Fails if the user may not read and write the key. The cluster checks even a write that it does not execute.
    pub(super) async fn check_permission(&self) -> Result {
        let never = Compare {
            key: self.key.clone(),
            target: CompareTarget::Version.into(),
            result: CompareResult::Less.into(),
            target_union: Some(TargetUnion::Version(0)),
            ..Default::default()
        };
        let request = Some(Request::RequestPut(PutRequest {
            key: self.key.clone(),
            ..Default::default()
        }));
        let txn = TxnRequest {
            compare: vec![never],
            success: vec![RequestOp { request }],
            failure: Vec::new(),
        };
        match self.client.raw().txn(txn).await {
            Err(error) if !error.is_transient() => Err(error.into()),
            // The registration outlasts an outage.
            _ => Ok(()),
        }
    }

    /// Registers the key, unless it is registered.
    pub(super) async fn add(&mut self) -> Result {
        self.finish_change().await?;
        if let State::Unlisted(_) = self.state {
            let (client, key, value) = (self.client.clone(), self.key.clone(), self.value.clone());
            let (name, limit) = (self.name(), self.timeout);
            let add = async move {
                let registration = timeout(limit, client.register(key, value)).await;
                let registration = registration
                    .or(Err(rpc_client::Error::Timeout))?
                    .map_err(failure)?;
                tokio::spawn(report(name, registration.updates()));
                Ok(State::Listed(registration))
            };
            self.change = Some(add.boxed_local());
        }
        self.finish_change().await
    }

    /// Deletes the key. After a failure, the attempts continue in the background.
    pub(super) async fn remove(&mut self) {
        // A registration that fails revokes its lease by itself.
        _ = self.finish_change().await;
        match std::mem::replace(&mut self.state, State::Unlisted(None)) {
            State::Listed(registration) => {
                self.change = Some(deregister(registration, self.timeout).map(Ok).boxed_local());
                _ = self.finish_change().await;
            }
            unlisted => self.state = unlisted,
        }
    }

    /// Deletes the key, and gives clients time to notice.
    pub(super) async fn drain(&mut self) {
        self.remove().await;
        if let State::Unlisted(Some(since)) = self.state {
            tokio::time::sleep_until(since + DRAIN).await;
        }
    }

    async fn finish_change(&mut self) -> Result {
        if let Some(change) = &mut self.change {
            let result = change.await;
            self.change = None;
            self.state = result?;
        }
        Ok(())
    }
}

async fn deregister(registration: Registration, limit: Duration) -> State {
    let error = match timeout(limit, registration.deregister()).await {
        Ok(Ok(())) => return State::Unlisted(Some(Instant::now())),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the cluster has not answered in time".to_owned(),
    };
    print_error!("Warning: the key stays until its TTL runs out, because {error}");
    State::Unlisted(None)
}

/// Restores the error of the request, for which there is advice.
fn failure(error: Error) -> Failure {
    let rejected = |code: Code, message: &str| rpc_client::Error::Rejected {
        code: (code as i32).into(),
        message: sentences::status_message(message).to_owned(),
    };
    let cause = match &error {
        Error::PermissionDenied => {
            return rejected(Code::PermissionDenied, Rejection::PermissionDenied.message()).into();
        }
        Error::Unauthenticated(message) => {
            return Failure::error(message).because(rejected(Code::Unauthenticated, message));
        }
        Error::Unavailable(message) => rejected(Code::Unavailable, message),
        Error::Other(cause) => cause.clone(),
        _ => return Failure::error(error),
    };
    Failure::error(error).because(cause)
}

/// Writes to standard error, because standard output belongs to the command.
async fn report(key: String, mut states: Updates<RegistrationState>) {
    while let Some(state) = states.next().await {
        print_error!("{key}: {state}");
    }
}
