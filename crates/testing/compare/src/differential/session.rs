//! Playing a history to one server.

use crate::differential::catalog::only_reads;
use crate::differential::dialect::ApiVersion;
use crate::differential::endpoint::Endpoint;
use crate::differential::normalize;
use crate::differential::step::Step;
use crate::differential::watch_stream::{WatchStream, WatchTranscript};
use bytes::Bytes;
use futures::future::join_all;
use prost::Message;
use prost_reflect::{DynamicMessage, Value};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;
use tonic::Status;

/// Largest number of concurrent reads.
const READS_MAX: usize = 16;
/// Timeout of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// Normalized result of a step.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outcome {
    Response(DynamicMessage),
    Rejection {
        code: tonic::Code,
        message: String,
    },
    /// Sent to a watch stream, whose responses are compared at the end.
    Sent,
    /// No response before the timeout.
    Timeout,
}

/// State of a history that is being played to one server.
pub(crate) struct Session<'a> {
    endpoint: &'a Endpoint,
    dialect: ApiVersion,
    /// Newest token of each user.
    tokens: HashMap<String, String>,
    /// Watch streams by name.
    streams: BTreeMap<String, WatchStream>,
    /// Transcripts of the streams that were closed, by name.
    closed: BTreeMap<String, WatchTranscript>,
    /// Whether authentication is enabled.
    has_auth: bool,
    /// Largest revision in a response header so far.
    revision: i64,
    compacted: i64,
    /// Steps as they were sent, with resolved revisions.
    sent: Vec<Step>,
}

impl<'a> Session<'a> {
    pub(crate) fn new(endpoint: &'a Endpoint, dialect: ApiVersion) -> Session<'a> {
        Session {
            endpoint,
            dialect,
            tokens: HashMap::new(),
            streams: BTreeMap::new(),
            closed: BTreeMap::new(),
            has_auth: false,
            revision: 1,
            compacted: 0,
            sent: Vec::new(),
        }
    }

    /// Plays all steps. Outcome `n` belongs to step `n`.
    pub(crate) async fn play(&mut self, history: &[Step]) -> Vec<Outcome> {
        let mut outcomes = Vec::with_capacity(history.len());
        while let Some(step) = history.get(outcomes.len()) {
            let rest = &history[outcomes.len()..];
            let reads = rest.iter().take_while(|step| only_reads(&step.method));
            match reads.take(READS_MAX).count() {
                0 => outcomes.push(self.play_one(step).await),
                reads => outcomes.extend(self.play_reads(&rest[..reads]).await),
            }
        }
        self.settle().await;
        outcomes
    }

    /// Returns the transcripts of the watch streams so far, by name.
    pub(crate) fn transcripts(&self) -> BTreeMap<String, WatchTranscript> {
        let transcripts = self.streams.iter();
        transcripts
            .map(|(name, stream)| (name.clone(), stream.transcript()))
            .chain(self.closed.clone())
            .collect()
    }

    /// Returns the steps as they were sent, with resolved revisions.
    pub(crate) fn into_sent(self) -> Vec<Step> {
        self.sent
    }

    async fn play_one(&mut self, step: &Step) -> Outcome {
        let step = step
            .with_revision(self.revision)
            .without_compacted_start(self.compacted);
        self.sent.push(step.clone());
        match step.method.name() {
            "Watch" => return self.watch(&step).await,
            // An unsynced watcher either receives its events or the error that they are compacted.
            "Compact" => self.settle().await,
            "AuthEnable" if !self.has_auth => self.close_streams().await,
            "UserDelete"
            | "UserRevokeRole"
            | "RoleDelete"
            | "RoleRevokePermission"
            | "RoleGrantPermission"
                if self.has_auth =>
            {
                self.close_streams().await;
            }
            _ => {}
        }
        let response = call(self.endpoint, &step, self.token(&step)).await;
        self.record(&step, &response);
        self.outcome(&step, response)
    }

    async fn play_reads(&mut self, steps: &[Step]) -> Vec<Outcome> {
        let steps: Vec<_> = steps
            .iter()
            .map(|step| step.with_revision(self.revision))
            .collect();
        self.sent.extend_from_slice(&steps);
        let calls = steps
            .iter()
            .map(|step| call(self.endpoint, step, self.token(step)));
        let responses = join_all(calls).await;
        let mut outcomes = Vec::with_capacity(steps.len());
        for (step, response) in steps.iter().zip(responses) {
            self.record(step, &response);
            outcomes.push(self.outcome(step, response));
        }
        outcomes
    }

    fn token<'s>(&'s self, step: &'s Step) -> Option<&'s str> {
        let user = step.user.as_ref()?;
        // Without a login, the name of the user serves as an invalid token.
        Some(self.tokens.get(user).map_or(user.as_str(), String::as_str))
    }

    fn record(&mut self, step: &Step, response: &Option<Result<DynamicMessage, Status>>) {
        let Some(Ok(response)) = response else { return };
        if let Some(header) = response.get_field_by_name("header")
            && let Some(header) = header.as_message()
            && let Some(revision) = header.get_field_by_name("revision")
        {
            self.revision = self.revision.max(revision.as_i64().unwrap_or(0));
        }
        if step.method.name() == "Compact" {
            let revision = step.request.get_field_by_name("revision");
            self.compacted = revision.and_then(|revision| revision.as_i64()).unwrap_or(0);
        }
        if let name @ ("AuthEnable" | "AuthDisable") = step.method.name() {
            self.has_auth = name == "AuthEnable";
        }
        if step.method.name() == "Authenticate" {
            let text = |message: &DynamicMessage, field| {
                let value = message.get_field_by_name(field);
                value.and_then(|value| value.as_str().map(str::to_owned))
            };
            if let (Some(user), Some(token)) = (text(&step.request, "name"), text(response, "token")) {
                self.tokens.insert(user, token);
            }
        }
    }

    fn outcome(&self, step: &Step, response: Option<Result<DynamicMessage, Status>>) -> Outcome {
        match response {
            Some(Ok(mut response)) => {
                normalize::normalize(step, &mut response);
                self.dialect.remove_unsupported_fields(step, &mut response);
                Outcome::Response(response)
            }
            Some(Err(status)) => Outcome::Rejection {
                code: status.code(),
                message: status.message().to_owned(),
            },
            None => Outcome::Timeout,
        }
    }

    async fn watch(&mut self, step: &Step) -> Outcome {
        // Canceling a watcher discards its pending events, and cancellations by a compaction arrive in the background.
        self.settle().await;
        let name = self.stream_of(step);
        let stream = match self.streams.remove(&name) {
            Some(stream) => self.streams.entry(name).or_insert(stream),
            None => {
                let token = self.token(step).map(str::to_owned);
                let stream = WatchStream::open(self.endpoint, token);
                self.streams.entry(name).or_insert(stream)
            }
        };
        stream.send(&step.request).await;
        Outcome::Sent
    }

    /// Returns the stream for a request. Each user has two, because a stream with a watcher that starts at a future
    /// revision reports no progress.
    fn stream_of(&self, step: &Step) -> String {
        let user = step.user.as_deref().unwrap_or("nobody");
        let create = step.request.get_field_by_name("create_request");
        let start = create.as_ref().and_then(|create| {
            let start = create.as_message()?.get_field_by_name("start_revision")?;
            start.as_i64()
        });
        match start {
            Some(start) if start > self.revision => format!("{user}, future"),
            _ => user.to_owned(),
        }
    }

    /// Closes all streams before a step that can take a permission away. Quorate would cancel watchers, and etcd not.
    async fn close_streams(&mut self) {
        self.settle().await;
        for (name, stream) in std::mem::take(&mut self.streams) {
            // Events of the other streams may still be on their way.
            if !name.ends_with(", future") {
                let name = format!("{name} until step {}", self.sent.len());
                self.closed.insert(name, stream.transcript());
            }
        }
    }

    async fn settle(&mut self) {
        for (name, stream) in &mut self.streams {
            if !name.ends_with(", future") {
                stream.settle().await;
            }
        }
        if self.dialect.reports_progress_too_early() && !self.streams.is_empty() {
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }
}

/// Sends a request and merges the responses. Returns `None` after the timeout.
async fn call(
    endpoint: &Endpoint,
    step: &Step,
    token: Option<&str>,
) -> Option<Result<DynamicMessage, Status>> {
    let request = Bytes::from(step.request.encode_to_vec());
    let called = async {
        let requests = futures::stream::iter([request]);
        let mut responses = endpoint.call(&step.method, token, requests).await?;
        // Merging the chunks of a stream results in a single response: lists are joined, and later numbers replace
        // earlier ones.
        let mut whole = DynamicMessage::new(step.method.output());
        while let Some(response) = responses.message().await? {
            let merged = whole.merge(response);
            merged.map_err(|error| Status::internal(format!("cannot decode the response: {error}")))?;
        }
        Ok(whole)
    };
    tokio::time::timeout(CALL_TIMEOUT, called).await.ok()
}

impl Outcome {
    pub(crate) fn is_rejection(&self) -> bool {
        matches!(self, Outcome::Rejection { .. })
    }
}

/// Formats the outcome for a report of a difference.
impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Outcome::Response(response) => write!(f, "{}", Value::Message(response.clone())),
            Outcome::Rejection { code, message } => write!(f, "{code:?}: {message}"),
            Outcome::Sent => write!(f, "sent"),
            Outcome::Timeout => write!(f, "no response"),
        }
    }
}
