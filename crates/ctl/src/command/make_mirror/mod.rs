//! `make-mirror`

mod first_copy;
mod overlap;
mod stale;

use super::args::{not_empty, single};
use crate::context::{Context, credentials, identity, revision};
use crate::exit::{Failure, Result};
use crate::grammar::{parse_int, parse_size};
use crate::manual::Page;
use crate::print::Summary;
use bytes::Bytes;
use clap::{ArgAction, Args, ValueHint};
use first_copy::FirstCopy;
use overlap::{Side, overlaps};
use rpc_client::kv::{self, prefix_end};
use rpc_client::pb::etcdserverpb::request_op::Request;
use rpc_client::pb::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use rpc_client::pb::mvccpb::event::EventType;
use rpc_client::{Client, Outcome, Tls, outlast_outage};
use stale::{Policy, StaleKeys};
use std::cell::Cell;
use std::collections::HashSet;
use std::time::Duration;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "make-mirror",
    args: &[("DESTINATION", "Address of a member of the destination cluster")],
    examples: &[(
        "Copy all keys under config/ and follow their changes until interrupted",
        "quoratectl make-mirror --prefix=config/ 10.0.1.1:2379",
    )],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<String>,
    /// Copy only keys with this prefix, instead of all keys
    #[arg(long)]
    prefix: Option<String>,
    /// Copy only changes from this revision on, 0 to copy all keys first
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    rev: i64,
    /// During the initial sync, delete keys under the destination prefix that are not in the source, or keep them with --prune=false
    #[arg(value_name = "BOOL", hide_possible_values = true, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    prune: Option<bool>,
    /// Let --prune delete all keys under the destination prefix, if the source has none of them
    #[arg(long)]
    replace_all: bool,
    /// Maximum number of operations in one transaction
    #[arg(value_name = "NUMBER", long, default_value_t = 128, value_parser = parse_size)]
    max_txn_ops: usize,
    /// Prefix of the keys in the destination cluster
    #[arg(value_name = "PREFIX", long)]
    dest_prefix: Option<String>,
    /// Remove the prefix in the destination cluster
    #[arg(long)]
    no_dest_prefix: bool,
    /// Client certificate for the destination cluster (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, default_value = "", hide_default_value = true)]
    dest_cert: String,
    /// Private key of that certificate (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, default_value = "", hide_default_value = true)]
    dest_key: String,
    /// CA certificates to verify the destination cluster with (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, default_value = "", hide_default_value = true)]
    dest_cacert: String,
    /// Connect to the destination without TLS unless its address requires it
    #[arg(value_name = "BOOL", hide_possible_values = true, long, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    dest_insecure_transport: bool,
    /// User name in the destination cluster
    #[arg(
        value_name = "USER[:PASSWORD]",
        long,
        default_value = "",
        hide_default_value = true
    )]
    dest_user: String,
    /// Password in the destination cluster
    #[arg(value_name = "PASSWORD", long, default_value = "", hide_default_value = true)]
    dest_password: String,
}

/// Keys in one read.
const PAGE: i64 = 1000;
/// Pause after a write that the destination could not execute.
const PAUSE: Duration = Duration::from_millis(500);
/// Interval of printing the number of copied keys.
const REPORT: Duration = Duration::from_secs(30);

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let destination = single(&flags.args, "make-mirror takes one destination argument")?;
    not_empty(destination, "the destination")?;
    let policy = flags.policy()?;
    let identity = identity(&flags.dest_cert, &flags.dest_key)?;
    let secure = identity.is_some() || !flags.dest_cacert.is_empty() || !flags.dest_insecure_transport;
    let tls = secure.then(|| Tls {
        trusted_ca: (!flags.dest_cacert.is_empty()).then(|| flags.dest_cacert.clone().into()),
        identity,
        ..Default::default()
    });
    let credentials = credentials(
        &context.printer,
        &flags.dest_user,
        &flags.dest_password,
        "",
        "Destination Password: ",
    )?;
    let to = context
        .client_with(|options| {
            options.endpoints = vec![destination.clone()];
            options.credentials = credentials;
            options.token = None;
            options.tls = tls;
        })
        .await?;
    let prefix = Bytes::from(flags.prefix.unwrap_or_default());
    let mirror = Mirror {
        from: context.client_without_timeout().await?,
        to,
        new_prefix: match (flags.no_dest_prefix, flags.dest_prefix) {
            (true, _) => Bytes::new(),
            // etcdctl drops the prefix if there is a start revision. Here it stays.
            (false, None) => prefix.clone(),
            (false, Some(new)) => new.into(),
        },
        prefix,
        ops_max: flags.max_txn_ops.max(1),
        policy,
        total: Cell::new(0),
    };
    if policy.deletes() && mirror.overlaps_itself().await? {
        return Err(Failure::arguments(
            "`--prune` would delete original keys: source and destination are one cluster, and one prefix contains the \
             other. Correct the destination, or choose a separate `--dest-prefix`",
        ));
    }
    let reporting = async {
        loop {
            tokio::time::sleep(REPORT).await;
            let total = mirror.total.get();
            if let Err(failure) = context.summarize(Summary::new(format!("{total}\n"), total)) {
                return failure;
            }
        }
    };
    tokio::select! {
        failure = reporting => Err(failure),
        result = mirror.run(flags.rev) => result,
    }
}

impl Flags {
    /// Checks the flags, and returns what becomes of stale keys.
    fn policy(&self) -> Result<Policy> {
        let prunes = self.prune == Some(true);
        let refusal = if self.prefix.as_deref() == Some("") {
            "`--prefix` is empty, as from an unset variable. To mirror every key, leave out the flag"
        } else if self.dest_prefix.as_deref() == Some("") {
            "`--dest-prefix` is empty, as from an unset variable. To keep the prefix, leave out the flag. To remove it, use \
             `--no-dest-prefix`"
        } else if self.no_dest_prefix && self.dest_prefix.is_some() {
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one"
        } else if prunes && self.rev > 1 {
            "`--prune` and `--rev` cannot be set at the same time, choose one"
        } else if self.replace_all && !prunes {
            "`--replace-all` has no effect without `--prune`"
        } else {
            return Ok(match self.prune {
                None => Policy::Refuse,
                Some(false) => Policy::Keep,
                Some(true) if self.replace_all => Policy::ReplaceAll,
                Some(true) => Policy::Prune,
            });
        };
        Err(Failure::arguments(refusal))
    }
}

struct Mirror {
    from: Client,
    to: Client,
    prefix: Bytes,
    new_prefix: Bytes,
    ops_max: usize,
    policy: Policy,
    total: Cell<u64>,
}

impl Mirror {
    async fn overlaps_itself(&self) -> rpc_client::Result<bool> {
        let side = |client, prefix| Side { client, prefix };
        overlaps(side(&self.from, &self.prefix), side(&self.to, &self.new_prefix)).await
    }

    async fn run(&self, start: i64) -> Result {
        let start = match start {
            // As in etcdctl, 0 and 1 mean all keys.
            ..=1 => self.copy().await? + 1,
            start => start,
        };
        let (key, range_end) = self.range();
        let mut watcher = self.from.watch(WatchCreateRequest {
            key,
            range_end,
            start_revision: start,
            ..Default::default()
        });
        loop {
            let response = watcher.next().await.map_err(|error| {
                Failure::error(format!(
                    "{error}\nThe mirror is out of date. Start it again without --rev to copy all keys, and with \
                     --prune to delete those that the source does not have."
                ))
            })?;
            let mut ops = Vec::new();
            let mut last = 0;
            for event in &response.events {
                let event = kv::event(event)?;
                // Changes of one revision stay in one transaction, unless there are too many.
                if event.kv.mod_revision != last || ops.len() >= self.ops_max {
                    self.execute(&mut ops).await?;
                }
                last = event.kv.mod_revision;
                ops.push(match event.kind {
                    EventType::Put => Request::RequestPut(self.put(&event.kv.key, event.kv.value)),
                    EventType::Delete => Request::RequestDeleteRange(DeleteRangeRequest {
                        key: self.rename(&event.kv.key),
                        ..Default::default()
                    }),
                });
            }
            self.execute(&mut ops).await?;
        }
    }

    /// Copies all keys as of one revision. Returns the revision.
    async fn copy(&self) -> Result<i64> {
        let mut at = 0;
        if matches!(self.policy, Policy::Refuse | Policy::Prune) {
            let mut stale = StaleKeys::new(&self.to);
            at = self.walk(at, Some(&mut stale), None).await?;
            stale.check_policy(self.policy)?;
        }
        let mut stale = self.policy.deletes().then(|| StaleKeys::new(&self.to));
        let mut copy = FirstCopy::new(&self.to);
        let result = self.walk(at, stale.as_mut(), Some(&mut copy)).await;
        copy.report().await;
        result
    }

    /// Reads the keys of the source at a revision, which is the current one for 0. Returns the revision. Without a `copy`,
    /// it only compares the names of the keys.
    async fn walk(
        &self,
        mut at: i64,
        mut stale: Option<&mut StaleKeys<'_>>,
        mut copy: Option<&mut FirstCopy<'_>>,
    ) -> Result<i64> {
        let (mut key, range_end) = self.range();
        loop {
            let request = RangeRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                limit: PAGE,
                revision: at,
                keys_only: copy.is_none(),
                ..Default::default()
            };
            let page = outlast_outage(|| self.from.range(request.clone())).await?;
            if at == 0 {
                at = revision(&page.header);
            }
            // The least key is one zero byte.
            let first = self.rename(&key).max(Bytes::from_static(&[0]));
            let mut expected = HashSet::new();
            for found in kv::key_values(&page.kvs)? {
                key = [&found.key[..], &[0]].concat().into();
                let put = self.put(&found.key, found.value);
                expected.insert(put.key.clone());
                if let Some(copy) = &mut copy {
                    copy.put(put).await?;
                    self.total.set(self.total.get() + 1);
                }
            }
            if let Some(stale) = &mut stale {
                if self.prefix != self.new_prefix && !self.prefix.is_empty() {
                    stale.protect(page.header.unwrap_or_default().cluster_id, self.prefix.clone());
                }
                let end = match page.more {
                    true => self.rename(&key),
                    false => prefix_end(&self.new_prefix),
                };
                stale.check(first, end, &expected, copy.as_deref_mut()).await?;
            }
            if !page.more {
                return Ok(at);
            }
        }
    }

    fn range(&self) -> (Bytes, Bytes) {
        match self.prefix.is_empty() {
            true => (Bytes::from_static(&[0]), Bytes::from_static(&[0])),
            false => (self.prefix.clone(), prefix_end(&self.prefix)),
        }
    }

    fn rename(&self, key: &Bytes) -> Bytes {
        let rest = key.strip_prefix(&self.prefix[..]).unwrap_or(key);
        [&self.new_prefix[..], rest].concat().into()
    }

    fn put(&self, key: &Bytes, value: Bytes) -> PutRequest {
        PutRequest {
            key: self.rename(key),
            value,
            ..Default::default()
        }
    }

    /// Executes changes in one transaction. After a failure with an unknown outcome, it looks before it writes again.
    async fn execute(&self, ops: &mut Vec<Request>) -> Result {
        let count = ops.len() as u64;
        let ops = std::mem::take(ops);
        let op = |request: &Request| RequestOp {
            request: Some(request.clone()),
        };
        while !ops.is_empty() {
            let written = match &ops[..] {
                // A transaction around the largest value could exceed the limit of requests.
                [Request::RequestPut(put)] => self.to.put(put.clone()).await.map(drop),
                _ => {
                    let request = TxnRequest {
                        success: ops.iter().map(op).collect(),
                        ..Default::default()
                    };
                    self.to.txn(request).await.map(drop)
                }
            };
            match written {
                Err(error) if error.is_transient() => tokio::time::sleep(PAUSE).await,
                Err(error) => return Err(error.into()),
                Ok(()) => break,
            }
            if self.to.last_write() == Some(Outcome::Unknown) && self.has_effect(&ops).await? {
                break;
            }
        }
        self.total.set(self.total.get() + count);
        Ok(())
    }

    /// Returns whether the destination has the result of all these changes.
    async fn has_effect(&self, ops: &[Request]) -> Result<bool> {
        for op in ops {
            let (key, value) = match op {
                Request::RequestPut(put) => (&put.key, Some(&put.value)),
                Request::RequestDeleteRange(delete) => (&delete.key, None),
                _ => continue,
            };
            let request = RangeRequest {
                key: key.clone(),
                ..Default::default()
            };
            let found = match outlast_outage(|| self.to.range(request.clone())).await {
                // A user who may only write has to repeat the changes.
                Err(error) if error.is(model::Rejection::PermissionDenied) => return Ok(false),
                response => kv::key_values(&response?.kvs)?,
            };
            if found.first().map(|found| &found.value) != value {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
