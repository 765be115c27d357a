//! `backup restore-prefix`

mod snapshot;

use crate::backup_cli::{Connection, RestorePrefix};
use crate::{Result, log, source};
use bytes::Bytes;
use ctl::print::{Format, Printer, Summary};
use ctl::{BlockingClient, Failure, go};
use import::prefix::{Action, Cluster, Neighbours, Policy, Revisions, RunError};
use model::KeyRange;
use model::pb::etcdserverpb::RangeRequest;
use rpc_client::{Client, Tls};
use serde_json::json;
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use storage_engines::Engines;
use tokio::runtime::Runtime;

pub(crate) fn run(flags: &RestorePrefix, printer: &Printer, engines: Engines) -> Result<Summary> {
    let [prefix] = &flags.args[..] else {
        return Err(Failure::arguments(
            "backup restore-prefix requires exactly one argument",
        ));
    };
    // An unset shell variable must not select all keys.
    if prefix.is_empty() {
        return Err(Failure::arguments(
            "the prefix is empty; use `quorateutl restore` for all keys",
        ));
    }
    let prefix = Bytes::copy_from_slice(prefix.as_bytes());
    let range = KeyRange::new(prefix.clone(), rpc_client::kv::prefix_end(&prefix));
    let is_snapshot = Path::new(&flags.source.from).is_file();
    let request = (!is_snapshot).then(|| request(flags)).transpose()?;
    // A wrong address or a missing permission must not wait for the download.
    let (_runtime, mut cluster) = connect(&flags.connection)?;
    let probe = cluster.range(RangeRequest {
        key: prefix,
        range_end: range.range_end(),
        count_only: true,
        ..RangeRequest::default()
    });
    let cluster_id = probe
        .map_err(Failure::error)?
        .header
        .unwrap_or_default()
        .cluster_id;

    let Some(request) = request else {
        let (history, revision) = snapshot::read(flags, &range)?;
        return restore(
            flags,
            printer,
            revision,
            &cluster.clone(),
            |policy, revisions, report| {
                import::prefix::run_sorted(
                    &mut history.latest(),
                    &range,
                    &mut cluster,
                    policy,
                    revisions,
                    report,
                )
            },
        );
    };
    let temporary = source::temporary_dir(flags.temp_dir.as_deref())?;
    let replay = source::replay(&flags.source, &request, temporary.path(), engines)?;
    if cluster_id != replay.timeline().cluster {
        let (own, other) = (
            format!("{cluster_id:x}"),
            format!("{:x}", replay.timeline().cluster),
        );
        let fields = [("cluster-id", &own[..]), ("backup-cluster-id", &other)];
        log("warn", "the backup is that of another cluster", &fields);
    }
    restore(
        flags,
        printer,
        replay.revision(),
        &cluster.clone(),
        |policy, revisions, report| {
            Ok(import::prefix::run(
                &*replay.view(),
                &range,
                &mut cluster,
                policy,
                revisions,
                report,
            )?)
        },
    )
}

/// Converts the flags that select a state of a continuous backup.
fn request(flags: &RestorePrefix) -> Result<backup::restore::Request> {
    let from = &flags.source.from;
    source::request(&flags.source, &flags.point).map_err(|mut failure| {
        // A snapshot needs none of these flags, so its name may just be mistyped.
        if let Some(message) = &mut failure.message
            && !from.contains("://")
            && !Path::new(from).exists()
        {
            *message += &format!(", or a snapshot file; {from} does not exist");
        }
        failure
    })
}

/// Runs `copy`, and prints what it does with the keys.
fn restore(
    flags: &RestorePrefix,
    printer: &Printer,
    revision: i64,
    cluster: &BlockingClient,
    mut copy: impl FnMut(Policy, &mut Revisions, &mut dyn FnMut(Action, &[u8])) -> Result<(), RunError>,
) -> Result<Summary> {
    let policy = Policy {
        apply: flags.apply,
        overwrite: flags.overwrite,
        delete_extra: flags.delete_extra,
        include_expired: flags.include_expired,
    };
    let mut revisions = Revisions::default();
    let mut neighbours = Neighbours::new(flags.args[0].as_bytes());
    if neighbours.is_doubtful() && !flags.exact_prefix {
        let mut note = |action: Action, key: &[u8]| {
            neighbours.add(
                key,
                matches!(action, Action::Create | Action::Overwrite | Action::Delete),
            );
        };
        copy(
            Policy {
                apply: false,
                ..policy
            },
            &mut revisions,
            &mut note,
        )
        .map_err(Failure::error)?;
        neighbours
            .check()
            .map_err(|slip| Failure::error(format!("{slip}\nNothing was changed.")))?;
    }
    let mut counts = BTreeMap::new();
    let (mut printed, mut keys) = (Ok(()), Vec::new());
    let mut report = |action: Action, key: &[u8]| {
        *counts.entry(action).or_insert(0u64) += 1;
        if action == Action::Unchanged || printed.is_err() {
            return;
        }
        let (label, _) = describe(action);
        match printer.format {
            Format::Simple => printed = printer.say(format!("{label} {}", go::quote(key))),
            _ => keys.push(json!({"key": import::key_file::exported_text(key), "action": label})),
        }
    };
    let copied = copy(policy, &mut revisions, &mut report).map_err(|error| {
        Failure::error(format!(
            "{error}. The prefix can be partly restored; run the same command again to continue"
        ))
    });
    let result = copied
        .and(printed)
        .and_then(|()| say_counts(printer, &counts, revision, flags.apply));
    if revisions.bounds().is_some() {
        let prefix = Bytes::copy_from_slice(flags.args[0].as_bytes());
        let undo = cluster.undo_commands(&program(&flags.connection), &revisions, &[prefix]);
        printer.say(format!("To undo this, run:\n{undo}"))?;
    }
    result?;
    Ok(Summary::data(json!({
        "revision": revision,
        "applied": flags.apply,
        "counts": BTreeMap::from_iter(counts.iter().map(|(action, count)| (describe(*action).0, count))),
        "keys": keys,
        "undoChange": revisions.bounds().map(|_| revisions.to_string()),
    })))
}

/// Returns `quoratectl` with the flags that select the same cluster and user.
fn program(flags: &Connection) -> String {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let user = flags.user.as_deref().map(|user| match user.split_once(':') {
        Some((name, _)) if flags.password.is_none() => name,
        _ => user,
    });
    let flags = [
        ("endpoints", Some(flags.endpoints.join(","))),
        ("cacert", path(&flags.cacert)),
        ("cert", path(&flags.cert)),
        ("key", path(&flags.key)),
        ("user", user.map(str::to_owned)),
    ];
    ctl::with_flags(
        flags
            .iter()
            .filter_map(|(flag, value)| Some((*flag, value.as_deref()?))),
    )
}

/// Returns the label of an action, and its explanation in the summary.
fn describe(action: Action) -> (&'static str, &'static str) {
    match action {
        Action::Create => ("create", ""),
        Action::Overwrite => ("overwrite", ""),
        Action::Delete => ("delete", ""),
        Action::Unchanged => ("unchanged", ""),
        Action::KeepChanged => ("keep-changed", " (--overwrite replaces them)"),
        Action::KeepExtra => ("keep-extra", " (--delete-extra deletes them)"),
        Action::SkipExpired => (
            "skip-expired",
            " (--include-expired restores them without their lease)",
        ),
        Action::SkipLeased => ("skip-leased", " (so that no lock is revived or broken)"),
        Action::Conflict => ("conflict", ""),
    }
}

fn say_counts(printer: &Printer, counts: &BTreeMap<Action, u64>, revision: i64, is_applied: bool) -> Result {
    let mut text = format!("Keys compared with revision {revision} of the backup:\n");
    for (action, count) in counts {
        let (label, hint) = describe(*action);
        text += &format!("  {label}: {count}{hint}\n");
    }
    if counts.is_empty() {
        return Err(Failure::error(format!(
            "no key has this prefix, neither in the cluster nor at revision {revision} of the backup"
        )));
    }
    if !is_applied {
        text += "This is a preview. Add --apply to change the keys.\n";
    } else if !counts.contains_key(&Action::Conflict) {
        text += "The changes were applied.\n";
    }
    printer.write_text(&text)?;
    match counts.get(&Action::Conflict) {
        None => Ok(()),
        Some(count) => Err(Failure::error(format!(
            "{count} keys changed during the restore, and were not written; run the command again"
        ))),
    }
}

/// Returns a client, and the runtime that must outlive it.
fn connect(flags: &Connection) -> Result<(Runtime, BlockingClient)> {
    let identity = match (&flags.cert, &flags.key) {
        (Some(cert), Some(key)) => Some((cert.clone(), key.clone())),
        (None, None) => None,
        _ => return Err(Failure::arguments("--cert and --key require each other")),
    };
    let credentials = match (flags.user.as_deref(), flags.password.as_deref()) {
        (None, _) => None,
        (Some(user), Some(password)) => Some((user, password)),
        (Some(user), None) => {
            let missing =
                || Failure::arguments("--user requires a password: use --password or ETCDCTL_PASSWORD");
            Some(user.split_once(':').ok_or_else(missing)?)
        }
    };
    let options = rpc_client::Options {
        endpoints: flags
            .endpoints
            .iter()
            .map(|endpoint| endpoint.trim().to_owned())
            .collect(),
        connect_first: true,
        timeout: Some(flags.command_timeout).filter(|timeout| !timeout.is_zero()),
        // The server's limit decides.
        request_bytes_max: i32::MAX as usize,
        credentials: credentials.map(|(user, password)| (user.to_owned(), password.to_owned())),
        tls: (identity.is_some() || flags.cacert.is_some()).then(|| Tls {
            trusted_ca: flags.cacert.clone(),
            identity,
            ..Tls::default()
        }),
        ..rpc_client::Options::default()
    };
    // A thread of its own keeps the connection alive during the download.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(Failure::io)?;
    let client = runtime
        .block_on(Client::connect(options))
        .map_err(Failure::connection)?;
    let cluster = BlockingClient::new(client, runtime.handle().clone());
    Ok((runtime, cluster))
}
