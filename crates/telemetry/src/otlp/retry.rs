//! Decides whether and when a failed request is repeated, as the specification of OTLP requires.

use prost::Message;
use std::time::Duration;
use support::Backoff;
use tonic::{Code, Status};

/// Pauses between the attempts of a request. They double, unless the collector names one.
pub(crate) struct Retries {
    backoff: Backoff,
    /// Time that the remaining pauses may take together.
    left: Duration,
}

impl Retries {
    /// Creates pauses from `first` to `max`, which end after `total`.
    pub(crate) fn new(first: Duration, max: Duration, total: Duration) -> Retries {
        Retries {
            backoff: Backoff::new(first, max),
            left: total,
        }
    }

    /// Returns the pause before the next attempt; `None` if the request must not be repeated. `jitter` is a random number
    /// from 0 to 1, which keeps the members from returning together.
    pub(crate) fn after(&mut self, status: &Status, jitter: f64) -> Option<Duration> {
        let requested = requested_delay(status);
        let is_retryable = match status.code() {
            Code::Cancelled
            | Code::DeadlineExceeded
            | Code::Aborted
            | Code::OutOfRange
            | Code::Unavailable
            | Code::DataLoss => true,
            // Without RetryInfo, the request is too large, and will be so again.
            Code::ResourceExhausted if requested.is_some() => true,
            // tonic reports a closed connection with various codes, but always with a cause, which a response lacks.
            _ => std::error::Error::source(status).is_some(),
        };
        if !is_retryable {
            return None;
        }
        let pause = self.backoff.pause().mul_f64(0.5 + jitter / 2.0);
        let pause = pause.max(requested.unwrap_or_default());
        self.left = self.left.checked_sub(pause)?;
        Some(pause)
    }
}

/// `google.rpc.Status`, without code and message.
#[derive(Message)]
struct Details {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes, tag = "2")]
    value: Vec<u8>,
}

/// `google.rpc.RetryInfo`.
#[derive(Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    retry_delay: Option<Delay>,
}

/// `google.protobuf.Duration`.
#[derive(Message)]
struct Delay {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

const RETRY_INFO: &str = "/google.rpc.RetryInfo";

/// Returns the delay of a status with RetryInfo.
fn requested_delay(status: &Status) -> Option<Duration> {
    let details = Details::decode(status.details()).ok()?.details;
    let info = details.iter().find(|any| any.type_url.ends_with(RETRY_INFO))?;
    let delay = RetryInfo::decode(&info.value[..])
        .ok()?
        .retry_delay
        .unwrap_or_default();
    Some(Duration::new(
        delay.seconds.max(0) as u64,
        delay.nanos.clamp(0, 999_999_999) as u32,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retries() -> Retries {
        let [first, max, total] = [2, 8, 30].map(Duration::from_secs);
        Retries::new(first, max, total)
    }

    fn with_retry_info(code: Code, seconds: u8) -> Status {
        let any = [
            b"\x0a\x28type.googleapis.com/google.rpc.RetryInfo\x12\x04\x0a\x02\x08",
            &[seconds][..],
        ]
        .concat();
        let details = [&[0x08, code as u8, 0x1a, any.len() as u8], &any[..]].concat();
        Status::with_details(code, "", details.into())
    }

    #[test]
    fn pauses_double_and_end() {
        let mut pauses = retries();
        let pauses = std::iter::from_fn(|| pauses.after(&Status::unavailable(""), 1.0));
        assert_eq!(
            pauses.map(|pause| pause.as_secs()).collect::<Vec<_>>(),
            [2, 4, 8, 8, 8]
        );
        assert_eq!(
            retries().after(&Status::unavailable(""), 0.0),
            Some(Duration::from_secs(1))
        );
    }

    /// Catches a batch that is too large for the collector and blocks all later ones.
    #[test]
    fn the_collector_decides_about_exhausted_resources() {
        let after = |status| retries().after(&status, 1.0).map(|pause| pause.as_secs());
        assert_eq!(after(Status::resource_exhausted("too large")), None);
        assert_eq!(after(with_retry_info(Code::ResourceExhausted, 7)), Some(7));
        assert_eq!(after(with_retry_info(Code::Unavailable, 20)), Some(20));
        assert_eq!(after(with_retry_info(Code::Unavailable, 31)), None);
        assert_eq!(after(with_retry_info(Code::InvalidArgument, 7)), None);
    }
}
