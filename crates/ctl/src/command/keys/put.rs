//! `put`

use crate::command::args::{number_error, to_bytes};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Report;
use bytes::Bytes;
use clap::Args;
use client::pb::etcdserverpb::PutRequest;
use std::ffi::OsString;
use std::io::Read;
/// Documentation of the command.
pub const PAGES: &[Page] = &[Page {
    path: "put",
    args: &[
        ("KEY", "Key to write"),
        ("[VALUE]", "New value. Read from standard input if not given"),
    ],
    examples: &[
        ("Write a key", "quoratectl put greeting hello"),
        ("Store a file", "quoratectl put config/app.json < app.json"),
        (
            "Write a value that begins with a hyphen",
            "quoratectl put offset -- -5",
        ),
    ],
}];

#[derive(Args, Debug)]
pub struct Flags {
    args: Vec<OsString>,
    /// ID of a lease to attach the key to, in hexadecimal
    #[arg(long, default_value = "0")]
    lease: String,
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

pub async fn run(context: &Context, flags: Flags) -> Result {
    let request = flags.request()?;
    let response = context.client().await?.put(request).await?;
    context.print(Report::Put(&response))
}

impl Flags {
    /// Returns the request for the flags. May read standard input.
    pub fn request(&self) -> Result<PutRequest> {
        const USAGE: &str = "put command needs 1 argument and input from stdin or 2 arguments";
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
