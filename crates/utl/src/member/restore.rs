//! `member restore`

use super::cli::Restore;
use super::evidence::{self, Evidence};
use super::full_disk::open_watched;
use super::machine::{Machine, at, check_movable};
use super::plan::{Plan, digest};
use super::settings::Settings;
use super::swap::Old;
use super::voters::{self, Listed, Recorded};
use crate::backup_cli::Source;
use crate::{Result, cli, log, progress, source};
use ctl::Failure;
use ctl::print::Summary;
use serde_json::json;
use snapshot::{BboltReader, Restored};
use startup::data_dir::{NewMember, NextRevision};
use state_machine::membership::{Cluster, InitialCluster};
use std::fs;
use std::path::Path;
use support::member_dir;

/// The data that the flags name.
enum Origin<'a> {
    Snapshot(&'a Path),
    Backup(Source, backup::restore::Request),
}

/// That data, read and verified.
enum State {
    Snapshot(Box<BboltReader>),
    Backup(Box<backup::restore::Replay>),
}

pub(super) fn run(flags: &Restore, machine: &Machine) -> Result<Summary> {
    let origin = origin(flags, machine)?;
    let listed = listed_voters(flags, &machine.config)?;
    let session = machine.lock()?;
    check_movable(&machine.dirs)?;
    let evidence = evidence::collect(machine, destination(flags, machine));
    if let Some(plan) = flags.plan {
        check_plan(plan, &evidence)?;
    }

    let state = State::read(&origin, flags, machine)?;
    let users = check_users(&state, flags, &evidence)?;
    let recorded = evidence.members.clone().or_else(|| state.members(&origin));
    let voters = choose_voters(flags, &machine.config, &listed, &evidence, recorded)?;
    let (revision, state_digest) = state.identify()?;
    let plan = flags.plan.unwrap_or_else(|| Plan {
        revision: evidence::choose_now(&evidence, revision, flags.floor.min_revision),
        state: state_digest,
        voters: voters_digest(&voters),
    });
    if plan.state != state_digest || plan.revision <= revision {
        return Err(Failure::error(format!(
            "this data, at revision {revision}, is not what the first machine has restored. Use the same snapshot or point \
             in time, and --restore-users on all machines or on none. If the old cluster is still running, stop it, and \
             begin again without --plan"
        )));
    }
    let restored = state.stage(machine, &voters, plan, plan.revision.abs_diff(revision))?;
    // A repeated command must not push the data from before the restore further back.
    let aside = session.swap(evidence.unused.map_or(Old::Keep, |_| Old::Discard))?;

    let name = &machine.config.name;
    let aside = aside.or_else(|| machine.dirs.previous().ok()?.into_iter().next());
    let (keys, next) = (restored.keys, restored.revision.0);
    let text = format!(
        "Restored {name} from revision {revision}. Keys: {keys}.\nThe cluster continues at revision {next}.\n\
         Its voters are {voters}.\n"
    );
    let data = json!({
        "name": name,
        "fromRevision": revision,
        "revision": next,
        "keys": keys,
        "initialCluster": voters.to_string(),
        "plan": plan.to_string(),
        "previousDataDir": aside.as_ref().map(|aside| aside.data.to_string_lossy()),
    });
    let mut lines = vec![users];
    if voters != listed {
        let note = "That differs from this member's initial-cluster, which lists a machine that has left the cluster. If \
                    you want other voters, repeat this command with --initial-cluster.";
        lines.push(note.to_owned());
    }
    match aside {
        Some(aside) => lines.push(format!("The previous data is in {aside}.")),
        None if session.is_roots() => lines.push(format!(
            "The files belong to root. If the member runs as another user, run chown -R on {}.",
            machine.dirs
        )),
        None => {}
    }
    lines.push(next_steps(flags, name, &voters, plan, voters != listed));
    Ok(Summary::new(text, data).with_advice(lines.join("\n")))
}

fn destination<'a>(flags: &'a Restore, machine: &'a Machine) -> Option<&'a str> {
    flags
        .from
        .as_deref()
        .or(machine.config.backup_destination.as_deref())
}

fn origin<'a>(flags: &'a Restore, machine: &Machine) -> Result<Origin<'a>> {
    let point = &flags.point;
    if flags.plan.is_some() && flags.floor.min_revision.is_some() {
        return Err(Failure::arguments(
            "--plan already has a revision; use --min-revision on the first machine",
        ));
    }
    match (
        &flags.args[..],
        point.latest || point.to_time.is_some() || point.to_revision.is_some(),
    ) {
        ([_], false) if flags.from.is_some() || flags.timeline.is_some() || point.accept_loss => Err(
            Failure::arguments("--from, --timeline and --accept-loss do not apply to a snapshot file"),
        ),
        ([snapshot], false) => Ok(Origin::Snapshot(snapshot)),
        ([], true) => {
            let missing =
                || Failure::error("the member has no backup destination; give --from, or a snapshot file");
            let source = Source {
                from: destination(flags, machine).ok_or_else(missing)?.to_owned(),
                encryption_key_files: match &flags.encryption_key_files[..] {
                    [] => Vec::from_iter(machine.config.backup_key_file.clone()),
                    given => given.to_vec(),
                },
                config_file: None,
                timeline: flags.timeline,
            };
            let request = source::request(&source, point)?;
            Ok(Origin::Backup(source, request))
        }
        _ => Err(Failure::arguments(
            "member restore requires exactly one of a snapshot file, --latest, --to-time and --to-revision",
        )),
    }
}

/// Returns the voters that the flags or the settings name.
fn listed_voters(flags: &Restore, config: &Settings) -> Result<InitialCluster> {
    let (name, urls) = (&config.name, &config.peer_urls);
    let text = match &flags.initial_cluster {
        Some(_) if flags.alone => return Err(Failure::arguments("give either --alone or --initial-cluster")),
        Some(text) => text.clone(),
        None if flags.alone => Vec::from_iter(urls.iter().map(|url| format!("{name}={url}"))).join(","),
        None if config.is_replica => {
            return Err(Failure::error(
                "this member is a replica. Run `member set-aside` here, and add it again after the voters are restored",
            ));
        }
        None => config.initial_cluster.clone().ok_or_else(|| {
            Failure::error("this member uses discovery; list the voters with --initial-cluster")
        })?,
    };
    let voters = InitialCluster::parse(&text).map_err(Failure::error)?;
    if config.force_new_cluster && voters.members.len() > 1 {
        return Err(Failure::error(
            "remove force-new-cluster from the member's settings, or it would leave the restored cluster at its start",
        ));
    }
    voters.verify(name, Some(urls)).map_err(|error| {
        Failure::error(format!(
            "{error}. List all voters with --initial-cluster, or run `member set-aside` if this member should not vote"
        ))
    })?;
    Ok(voters)
}

fn choose_voters(
    flags: &Restore,
    config: &Settings,
    listed: &InitialCluster,
    evidence: &Evidence,
    recorded: Option<Recorded>,
) -> Result<InitialCluster> {
    let mut candidates = vec![listed.clone()];
    if let Some(recorded) = recorded.filter(|_| flags.initial_cluster.is_none() && !flags.alone) {
        let setting = Listed {
            voters: listed,
            own: &config.name,
            token: &config.token,
            is_unchanged: evidence.has_run_with_setting,
        };
        let (current, before) = (voters::current(&setting, &recorded), recorded.voters());
        if current != before && evidence.members.is_some() {
            let message = "the cluster had other voters than initial-cluster lists; to keep them, repeat with --initial-cluster";
            log("warn", message, &[("previous-voters", &before.to_string())]);
        }
        candidates = vec![current, listed.clone()];
        if before.verify(&config.name, Some(&config.peer_urls)).is_ok() {
            candidates.push(before);
        }
    }
    let is_planned =
        |voters: &InitialCluster| flags.plan.is_none_or(|plan| plan.voters == voters_digest(voters));
    candidates.into_iter().find(is_planned).ok_or_else(|| {
        Failure::error(
            "this member lists other voters than the first machine. Add --initial-cluster with the voters printed there. If \
             those include a machine that is gone, begin again there with the right --initial-cluster",
        )
    })
}

fn voters_digest(voters: &InitialCluster) -> u16 {
    digest(voters.to_string().bytes().map(u64::from)) as u16
}

/// etcd's message suggests turning the check off, which is rarely the remedy.
fn explain_missing_hash(path: &Path, error: snapshot::Error) -> Failure {
    match error {
        snapshot::Error::NoHash => Failure::error(format!(
            "{} does not end with a hash, so it is truncated or not a snapshot. Only a file copied from etcd's data \
             directory needs --skip-hash-check",
            path.display()
        )),
        error => Failure::error(error),
    }
}

/// Says which users the state has. Fails if they should be the newest, but the backup has missed a change.
fn check_users(state: &State, flags: &Restore, evidence: &Evidence) -> Result<String> {
    let State::Backup(replay) = state else {
        crate::command::restore::warn_of_old_passwords();
        return Ok("Users, roles and passwords are those in the snapshot.".to_owned());
    };
    let is_newer = |(cluster, auth_revision)| replay.has_older_users_than(cluster, auth_revision);
    if !flags.users.restore_users && evidence.auth_revision.is_some_and(is_newer) {
        return Err(Failure::error(
            "this member's data has a change to users, roles or passwords that the backup lacks. Start the cluster until its \
             backup has caught up, or restore the file of `member export`. To bring back older users instead, add \
             --restore-users on all voters, and then repeat any later change to them",
        ));
    }
    Ok(source::describe_users(replay, &flags.users))
}

fn check_plan(plan: Plan, evidence: &Evidence) -> Result {
    if plan.revision <= evidence.reached {
        return Err(Failure::error(format!(
            "the cluster has already reached revision {}, so this plan would repeat revisions. If the restored voters are \
             already running, run `member set-aside` here, and start this member. Otherwise, repeat the restore on all \
             voters, beginning with this one",
            evidence.reached
        )));
    }
    Ok(())
}

impl State {
    fn read(origin: &Origin<'_>, flags: &Restore, machine: &Machine) -> Result<State> {
        Ok(match origin {
            Origin::Snapshot(path) => {
                log(
                    "info",
                    "checking the snapshot",
                    &[("path", &path.display().to_string())],
                );
                let explain = |error| explain_missing_hash(path, error);
                let opened =
                    crate::command::restore::open(path, flags.skip_hash_check, machine.timeout, &explain);
                State::Snapshot(Box::new(opened?))
            }
            Origin::Backup(source, request) => State::Backup(Box::new(source::replay_cluster(
                source,
                request,
                &flags.users,
                &machine.dirs.staged().data,
                &|path| open_watched(machine, path),
            )?)),
        })
    }

    fn members(&self, origin: &Origin<'_>) -> Option<Recorded> {
        match (self, origin) {
            (State::Snapshot(database), _) => Recorded::of_snapshot(database),
            (State::Backup(replay), Origin::Backup(source, _)) => {
                Recorded::of_backup(&source::open(source).ok()?, replay)
            }
            (State::Backup(_), Origin::Snapshot(_)) => None,
        }
    }

    /// Returns the revision and a digest. The log index stands for leases and users, which the hash does not cover.
    fn identify(&self) -> Result<(i64, u32)> {
        let _progress = progress::bar("hashing");
        let (revision, index, hash) = match self {
            State::Snapshot(database) => (
                database.position().map_err(Failure::error)?.0.0,
                // Snapshots of old versions of etcd lack the position in the log.
                database.applied().map_or(0, |(index, _)| index.0),
                database.hash_kv(model::Revision(0)).map_err(Failure::error)?.hash,
            ),
            State::Backup(replay) => (
                replay.revision(),
                replay.applied(),
                replay.hash().map_err(source::failure)?.hash,
            ),
        };
        let newer_users = match self {
            State::Snapshot(_) => None,
            State::Backup(replay) => replay.users_checksum().map(u64::from),
        };
        let parts = [revision as u64, index, hash.into()];
        Ok((revision, digest(parts.into_iter().chain(newer_users)) as u32))
    }

    /// Creates a complete and durable member in the staging directory.
    fn stage(self, machine: &Machine, voters: &InitialCluster, plan: Plan, bump: u64) -> Result<Restored> {
        log(
            "info",
            "creating the member",
            &[("revision", &plan.revision.to_string())],
        );
        // The IDs depend on the plan, so neither old members nor those of another restore can take part.
        let cluster = Cluster::bootstrap(voters, &plan.to_string()).map_err(Failure::error)?;
        let own = cluster
            .member_by_name(&machine.config.name)
            .map(|member| member.id);
        let own = own.ok_or_else(|| Failure::error("this member is missing in --initial-cluster"))?;
        let (member, staged) = (NewMember { cluster, own }, machine.dirs.staged());
        startup::data_dir::create_for_restore(&staged.data).map_err(Failure::io)?;
        let store = staged.member().join(member_dir::UNFINISHED_STORE);
        let restored = match self {
            State::Snapshot(database) => {
                let backend = open_watched(machine, &store).map_err(Failure::error)?;
                let database = database.with_progress(progress::bar("restoring"));
                member
                    .fill_store(&database, backend, bump, NextRevision::Settled)
                    .map_err(Failure::error)?
            }
            State::Backup(replay) => {
                let rows = member
                    .rows(&replay.members(), NextRevision::Settled)
                    .map_err(Failure::error)?;
                replay.into_store(&store, bump, rows).map_err(source::failure)?
            }
        };
        let options = wal::Options {
            background: false,
            ..wal::Options::default()
        };
        member.create_log(&staged.wal, options).map_err(Failure::error)?;
        let plan_file = evidence::plan_file(&staged);
        fs::write(&plan_file, format!("{plan}\n"))
            .and_then(|()| fs::File::open(&plan_file)?.sync_all())
            .and_then(|()| fs::rename(&store, staged.member().join(member_dir::STORE)))
            .and_then(|()| support::fs::sync_dir(&staged.member()))
            .map_err(at(&staged.data))?;
        Ok(restored)
    }
}

fn next_steps(
    flags: &Restore,
    name: &str,
    voters: &InitialCluster,
    plan: Plan,
    is_corrected: bool,
) -> String {
    let others = Vec::from_iter(
        voters
            .members
            .keys()
            .map(String::as_str)
            .filter(|other| *other != name),
    );
    if others.is_empty() {
        return "Next, start this member. Other machines can then join with empty data directories.\n"
            .to_owned();
    }
    if flags.plan.is_some() {
        return "When all voters are restored, start them.\n".to_owned();
    }
    format!(
        "Next, run this on {}{}:\n\n  {}\n\nThen start all voters.\n",
        others.join(", "),
        if flags.args.is_empty() {
            ""
        } else {
            ", with a copy of the snapshot"
        },
        command_for_others(flags, plan, is_corrected.then_some(voters))
    )
}

fn command_for_others(flags: &Restore, plan: Plan, corrected: Option<&InitialCluster>) -> String {
    let (point, text) = (&flags.point, |path: &Path| path.display().to_string());
    let mut words = vec![cli::program_name(), "member restore".to_owned()];
    words.extend(flags.args.iter().map(|path| quote(&text(path))));
    let values = [
        ("config-file", flags.settings.config_file.clone()),
        ("from", flags.from.clone()),
        ("timeline", flags.timeline.map(|timeline| timeline.to_string())),
        // In UTC, because the machines may have different time zones.
        ("to-time", point.to_time.map(backup::restore::format_time)),
        (
            "to-revision",
            point.to_revision.map(|revision| revision.to_string()),
        ),
        (
            "initial-cluster",
            corrected
                .map(ToString::to_string)
                .or(flags.initial_cluster.clone()),
        ),
    ];
    let keys = flags
        .encryption_key_files
        .iter()
        .map(|file| ("encryption-key-file", Some(text(file))));
    let values = values.into_iter().chain(keys);
    words.extend(values.filter_map(|(flag, value)| Some(format!("--{flag} {}", quote(&value?)))));
    let switches = [
        ("latest", point.latest),
        ("accept-loss", point.accept_loss),
        ("restore-users", flags.users.restore_users),
        ("skip-hash-check", flags.skip_hash_check),
    ];
    words.extend(
        switches
            .iter()
            .filter(|(_, is_set)| *is_set)
            .map(|(flag, _)| format!("--{flag}")),
    );
    format!("{} --plan {plan}", words.join(" "))
}

/// Returns a text as one word of a shell command.
pub(crate) fn quote(text: &str) -> String {
    if !text.is_empty()
        && text
            .chars()
            .all(|letter| letter.is_alphanumeric() || "/._-:=,".contains(letter))
    {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
