//! Watch streams, with the events of each watcher in order, regardless of how they are divided into responses.

use crate::differential::catalog::method;
use crate::differential::endpoint::Endpoint;
use crate::differential::normalize;
use bytes::Bytes;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCancelRequest, WatchProgressRequest, WatchRequest};
use prost::Message;
use prost_reflect::{DynamicMessage, Value};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

/// Timeout for a response of the stream.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between progress requests that test whether all watchers are synced.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);
/// Capacity of the queue of requests.
const QUEUE: usize = 64;

/// Responses of a stream so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct WatchTranscript {
    /// Creations, events and cancellations of each watcher.
    pub(crate) watchers: BTreeMap<i64, Vec<String>>,
    active: BTreeSet<i64>,
    /// Watchers that were canceled because their start revision was compacted. etcd keeps them, and reports no progress
    /// on their stream, until the client cancels them as well.
    compacted: BTreeSet<i64>,
    created: u64,
    /// Start revisions of the create requests that have no response yet.
    starts: VecDeque<i64>,
    /// Number of responses to progress requests.
    progress: u64,
    /// Reason for the end of the stream, if it has ended.
    pub(crate) end: Option<String>,
}

/// A watch stream.
pub(crate) struct WatchStream {
    requests: mpsc::Sender<Bytes>,
    transcript: watch::Receiver<WatchTranscript>,
    recorder: watch::Sender<WatchTranscript>,
    reader: tokio::task::JoinHandle<()>,
    /// Whether a progress request timed out.
    timed_out: bool,
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl WatchStream {
    /// Opens a stream, with a token if there is one.
    pub(crate) fn open(endpoint: &Endpoint, token: Option<String>) -> WatchStream {
        let (requests, queue) = mpsc::channel(QUEUE);
        let (sender, transcript) = watch::channel(WatchTranscript::default());
        let (endpoint, recorder) = (endpoint.clone(), sender.clone());
        let reader = tokio::spawn(async move {
            let end = read(&endpoint, token, queue, &sender).await;
            sender.send_modify(|transcript| transcript.end = Some(end));
        });
        WatchStream {
            requests,
            transcript,
            recorder,
            reader,
            timed_out: false,
        }
    }

    /// Sends a request. Waits until the server confirms the creation or cancellation of a watcher.
    pub(crate) async fn send(&mut self, request: &DynamicMessage) {
        let before = self.transcript.borrow().clone();
        let bytes: Bytes = request.encode_to_vec().into();
        if let Some(RequestUnion::CreateRequest(create)) = WatchRequest::decode(bytes.clone())
            .ok()
            .and_then(|request| request.request_union)
        {
            self.recorder
                .send_modify(|transcript| transcript.starts.push_back(create.start_revision));
        }
        if self.requests.send(bytes).await.is_err() {
            return;
        }
        if request.has_field_by_name("create_request") {
            self.wait(|transcript| transcript.created > before.created).await;
        } else if let Some(id) = cancelled(request)
            && before.active.contains(&id)
        {
            self.wait(|transcript| !transcript.active.contains(&id)).await;
        }
    }

    /// Waits until every watcher is synced. The server responds to progress requests only then.
    pub(crate) async fn settle(&mut self) {
        let before = self.transcript.borrow().progress;
        let settled = async {
            // A server ignores the request if a watcher is not synced yet.
            loop {
                let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
                if self.cancel_compacted().await.is_err() || self.send_request(progress).await.is_err() {
                    return;
                }
                let responded = |transcript: &WatchTranscript| {
                    transcript.progress > before || transcript.active.is_empty() || transcript.end.is_some()
                };
                let response = tokio::time::timeout(PROGRESS_INTERVAL, self.transcript.wait_for(responded));
                if response.await.is_ok() {
                    return;
                }
            }
        };
        if tokio::time::timeout(RESPONSE_TIMEOUT, settled).await.is_err() {
            self.timed_out = true;
        }
        // Cancel watchers that a compaction has canceled in the meantime.
        let _ = self.cancel_compacted().await;
    }

    /// Cancels watchers that a compaction has canceled. Their IDs can be reused only then.
    async fn cancel_compacted(&self) -> Result<(), mpsc::error::SendError<Bytes>> {
        let ended = self.transcript.borrow().compacted.clone();
        for watch_id in ended {
            let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id });
            self.send_request(cancel).await?;
        }
        Ok(())
    }

    async fn send_request(&self, request: RequestUnion) -> Result<(), mpsc::error::SendError<Bytes>> {
        let request = WatchRequest {
            request_union: Some(request),
        };
        self.requests.send(request.encode_to_vec().into()).await
    }

    async fn wait(&mut self, condition: impl Fn(&WatchTranscript) -> bool) {
        let condition = |transcript: &WatchTranscript| condition(transcript) || transcript.end.is_some();
        let _ = tokio::time::timeout(RESPONSE_TIMEOUT, self.transcript.wait_for(condition)).await;
    }

    /// Returns the transcript so far.
    pub(crate) fn transcript(&self) -> WatchTranscript {
        let mut transcript = self.transcript.borrow().clone();
        if self.timed_out {
            transcript.end = Some("progress was never reported".to_owned());
        }
        transcript
    }
}

fn cancelled(request: &DynamicMessage) -> Option<i64> {
    let cancel = request.get_field_by_name("cancel_request")?;
    let request = request.has_field_by_name("cancel_request");
    let id = cancel.as_message()?.get_field_by_name("watch_id")?.as_i64();
    id.filter(|_| request)
}

async fn read(
    endpoint: &Endpoint,
    token: Option<String>,
    queue: mpsc::Receiver<Bytes>,
    transcript: &watch::Sender<WatchTranscript>,
) -> String {
    let method = method("Watch/Watch").expect("the method exists");
    let requests = ReceiverStream::new(queue);
    let mut responses = match endpoint.call(&method, token.as_deref(), requests).await {
        Ok(responses) => responses,
        Err(status) => return format!("{:?}: {}", status.code(), status.message()),
    };
    loop {
        match responses.message().await {
            Ok(Some(bytes)) => match DynamicMessage::decode(method.output(), bytes) {
                Ok(response) => transcript.send_modify(|transcript| transcript.take(response)),
                Err(error) => return format!("no WatchResponse: {error}"),
            },
            Ok(None) => return "end of stream".to_owned(),
            Err(status) => return format!("{:?}: {}", status.code(), status.message()),
        }
    }
}

impl WatchTranscript {
    fn take(&mut self, mut response: DynamicMessage) {
        let flag = |name: &str| {
            let value = response.get_field_by_name(name);
            value.and_then(|value| value.as_bool()).unwrap_or(false)
        };
        let (created, canceled) = (flag("created"), flag("canceled"));
        let field = response.get_field_by_name("watch_id");
        let id = field.and_then(|id| id.as_i64()).unwrap_or(0);
        let events = match response.get_field_by_name("events").as_deref() {
            Some(Value::List(events)) => events.clone(),
            _ => Vec::new(),
        };
        if !created && !canceled && events.is_empty() {
            self.progress += 1;
            return;
        }
        let number = |name: &str| {
            let value = response.get_field_by_name(name);
            value.and_then(|value| value.as_i64()).unwrap_or(0)
        };
        // The ID is -1 if the watcher was rejected. That does not affect an existing watcher with the requested ID.
        let rejected = created && canceled;
        let ended = canceled && !rejected;
        let compacted = ended && number("compact_revision") != 0;
        if ended && !compacted && self.compacted.remove(&id) {
            return;
        }
        let events_of_watcher = self.watchers.entry(id).or_default();
        for event in &events {
            events_of_watcher.push(event.to_string());
        }
        if created {
            self.created += 1;
            normalize::confirmation(&mut response, self.starts.pop_front().unwrap_or(0));
        }
        if created && !rejected {
            self.compacted.remove(&id);
            self.active.insert(id);
        }
        if ended {
            self.active.remove(&id);
        }
        if compacted {
            self.compacted.insert(id);
        }
        if created || canceled {
            normalize::watch_response(&mut response);
            events_of_watcher.push(response.to_text_format());
        }
    }
}
