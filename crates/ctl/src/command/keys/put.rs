//! `put`

use crate::command::args::{number_error, to_bytes};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::parse_positive_ttl;
use crate::manual::Page;
use crate::print::Report;
use bytes::Bytes;
use clap::Args;
use rpc_client::Outcome;
use rpc_client::pb::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest, PutRequest};
use std::ffi::OsString;
use std::io::Read;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "put",
    args: &[
        ("KEY", "Key to write"),
        ("[VALUE]", "New value. Read from standard input if not given"),
    ],
    examples: &[
        ("Write a key", "quoratectl put greeting hello"),
        ("Store a file", "quoratectl put config/app.json < app.json"),
        (
            "Write a key that expires",
            "quoratectl put --ttl 10m maintenance on",
        ),
        (
            "Write a value that begins with a hyphen",
            "quoratectl put offset -- -5",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// ID of a lease to attach the key to, in hexadecimal
    #[arg(long, default_value = "0")]
    lease: String,
    /// Delete the key after this time, in seconds or with a unit. It gets a lease of its own
    #[arg(value_name = "TTL", long, value_parser = parse_positive_ttl)]
    ttl: Option<u32>,
    /// Print the previous value
    #[arg(long)]
    prev_kv: bool,
    /// Keep the current value and change only the lease
    #[arg(long)]
    ignore_value: bool,
    /// Keep the current lease and change only the value
    #[arg(long)]
    ignore_lease: bool,
}

pub(crate) async fn run(context: &Context, mut flags: Flags) -> Result {
    let ttl = flags.ttl.take();
    let mut request = flags.request()?;
    if ttl.is_some() && (request.lease != 0 || request.ignore_lease) {
        return Err(Failure::arguments(
            "`--ttl` gives the key a new lease, so it cannot be used with `--lease` or `--ignore-lease`",
        ));
    }
    let client = context.client().await?;
    if let Some(ttl) = ttl {
        let grant = LeaseGrantRequest {
            ttl: ttl.into(),
            id: 0,
        };
        // With an outcome of its own, so that an error reports what became of the put.
        request.lease = client.with_own_outcome().lease_grant(grant).await?.id;
    }
    let lease = request.lease;
    let response = client.put(request).await;
    // After other errors, the key may have been written. In an outage, the revocation would only delay the error.
    let is_rejected = response.as_ref().is_err_and(|error| !error.is_transient())
        && client.last_write() == Some(Outcome::NotApplied);
    if ttl.is_some() && is_rejected {
        _ = client
            .with_own_outcome()
            .lease_revoke(LeaseRevokeRequest { id: lease })
            .await;
    }
    context.print(Report::Put(&response?))
}

impl Flags {
    /// Returns the request for the flags. May read standard input.
    pub(crate) fn request(&self) -> Result<PutRequest> {
        const USAGE: &str = "put command needs 1 argument and input from stdin or 2 arguments";
        if self.ttl.is_some() {
            return Err(Failure::arguments("`--ttl` cannot be used in a transaction"));
        }
        let Some(key) = self.args.first() else {
            return Err(Failure::arguments(USAGE));
        };
        let value = match self.args.get(1) {
            Some(_) if self.ignore_value => {
                let message = "put command needs only 1 argument when 'ignore-value' is set";
                return Err(Failure::arguments(message));
            }
            Some(value) => to_bytes(value),
            None if self.ignore_value => Bytes::new(),
            None => {
                let mut value = Vec::new();
                let read = std::io::stdin().read_to_end(&mut value);
                if read.is_err() || value.is_empty() {
                    return Err(Failure::arguments(USAGE));
                }
                value.into()
            }
        };
        let lease = i64::from_str_radix(&self.lease, 16).map_err(|error| {
            let reason = number_error("ParseInt", &self.lease, error.kind());
            Failure::arguments(format!("bad lease ID ({reason}), expecting ID in Hex"))
        })?;
        Ok(PutRequest {
            key: to_bytes(key),
            value,
            lease,
            prev_kv: self.prev_kv,
            ignore_value: self.ignore_value,
            ignore_lease: self.ignore_lease,
        })
    }
}
