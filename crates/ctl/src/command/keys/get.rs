//! `get`

use crate::command::args::{is_serializable, key_range};
use crate::completion::words;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::{Format, Printer, Report};
use clap::Args;
use futures::StreamExt;
use rpc_client::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use rpc_client::pb::etcdserverpb::{RangeRequest, RangeResponse};
use std::ffi::OsString;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "get",
    args: &[
        ("KEY", "Key to read, or first key of a range"),
        ("[RANGE_END]", "End of the range (exclusive)"),
    ],
    examples: &[
        ("Read one key", "quoratectl get greeting"),
        (
            "List all keys under config/",
            "quoratectl get --prefix --keys-only config/",
        ),
        (
            "Read a key as it was at revision 42",
            "quoratectl get --rev=42 greeting",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Consistency: l (linearizable) or s (serializable: faster, but may be stale)
    #[arg(long, default_value = "l", add = words(&["l", "s"]))]
    consistency: String,
    /// Sort order: ASCEND or DESCEND
    #[arg(add = words(&["ASCEND", "DESCEND"]), long, default_value = "", hide_default_value = true)]
    order: String,
    /// Field to sort by: KEY, VALUE, VERSION, CREATE or MODIFY (revision)
    #[arg(value_name = "FIELD", add = words(&["KEY", "VALUE", "VERSION", "CREATE", "MODIFY"]), long, default_value = "", hide_default_value = true)]
    sort_by: String,
    /// Maximum number of keys to print, 0 for all
    #[arg(long, default_value_t = 0, value_parser = parse_int)]
    limit: i64,
    /// Read all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Read KEY and all keys after it
    #[arg(long)]
    from_key: bool,
    /// Revision to read at, 0 for the latest
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    rev: i64,
    /// Print only keys
    #[arg(long)]
    keys_only: bool,
    /// Print only the number of keys. Requires --write-out=fields
    #[arg(long)]
    count_only: bool,
    /// Print only values. Requires --write-out=simple
    #[arg(long)]
    print_value_only: bool,
    /// Minimum create revision
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    min_create_rev: i64,
    /// Maximum create revision, 0 for no limit
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    max_create_rev: i64,
    /// Minimum modification revision
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    min_mod_rev: i64,
    /// Maximum modification revision, 0 for no limit
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    max_mod_rev: i64,
    /// Receive the keys in chunks, for very large results
    #[arg(long)]
    stream: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let request = flags.request()?;
    let client = context.client().await?;
    let response = match flags.stream {
        false => client.range(request).await?,
        true => {
            let streamed = streamed(&client, request);
            tokio::time::timeout(context.timeout, streamed)
                .await
                .unwrap_or(Err(rpc_client::Error::Timeout.into()))?
        }
    };
    if flags.count_only && context.printer.format != Format::Fields {
        return Err(Failure::arguments(
            "--count-only is only for `--write-out=fields`",
        ));
    }
    if flags.print_value_only && context.printer.format != Format::Simple {
        return Err(Failure::arguments(
            "print-value-only is only for `--write-out=simple`",
        ));
    }
    let printer = Printer {
        value_only: flags.print_value_only,
        ..context.printer
    };
    Ok(printer.print(&Report::Get(&response))?)
}

async fn streamed(client: &rpc_client::Client, request: RangeRequest) -> Result<RangeResponse> {
    let mut stream = client.range_stream(request).await?;
    let mut whole = RangeResponse::default();
    while let Some(part) = stream.next().await {
        let part = part.map_err(rpc_client::Error::from)?;
        let Some(part) = part.range_response else {
            continue;
        };
        whole.header = part.header.or(whole.header);
        whole.kvs.extend(part.kvs);
        whole.more |= part.more;
        whole.count = whole.count.max(part.count);
    }
    Ok(whole)
}

impl Flags {
    /// Returns the request for the flags.
    pub(crate) fn request(&self) -> Result<RangeRequest> {
        let Some(key) = self.args.first() else {
            return Err(Failure::arguments(
                "get command needs one argument as key and an optional argument as range_end",
            ));
        };
        let exclusive = |one: &str, other: &str| {
            let message = format!("`{one}` and `{other}` cannot be set at the same time, choose one");
            Err(Failure::arguments(message))
        };
        if self.prefix && self.from_key {
            return exclusive("--prefix", "--from-key");
        }
        if self.keys_only && self.count_only {
            return exclusive("--keys-only", "--count-only");
        }
        let serializable = is_serializable(&self.consistency)?;
        let (key, range_end) = key_range(key, self.args.get(1), self.prefix, self.from_key)?;
        let sort_order = match &*self.order.to_uppercase() {
            "" => SortOrder::None,
            "ASCEND" => SortOrder::Ascend,
            "DESCEND" => SortOrder::Descend,
            _ => return Err(Failure::feature(format!("bad sort order {}", self.order))),
        };
        let sort_target = match &*self.sort_by.to_uppercase() {
            "" | "KEY" => SortTarget::Key,
            "CREATE" => SortTarget::Create,
            "MODIFY" => SortTarget::Mod,
            "VALUE" => SortTarget::Value,
            "VERSION" => SortTarget::Version,
            _ => return Err(Failure::feature(format!("bad sort target {}", self.sort_by))),
        };
        // Results are in this order anyway, and an explicit order would prevent the server from streaming.
        let sort_order = match (sort_target, sort_order) {
            (SortTarget::Key, SortOrder::Ascend) => SortOrder::None,
            _ => sort_order,
        };
        let bounds = |name: &str, min: i64, max: i64| {
            if max > 0 && min > max {
                let message = format!("getMin{name}Rev(={min}) > getMax{name}Rev(={max})");
                return Err(Failure::feature(message));
            }
            Ok((min.max(0), max.max(0)))
        };
        let (min_create_revision, max_create_revision) =
            bounds("Create", self.min_create_rev, self.max_create_rev)?;
        let (min_mod_revision, max_mod_revision) = bounds("Mod", self.min_mod_rev, self.max_mod_rev)?;
        Ok(RangeRequest {
            key,
            range_end,
            limit: self.limit,
            revision: self.rev.max(0),
            sort_order: sort_order as i32,
            sort_target: sort_target as i32,
            serializable,
            keys_only: self.keys_only,
            count_only: self.count_only,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        })
    }
}
