//! Carries out steps. The operator retries a command for a while, and then continues whatever its result.

use super::guests;
use super::protocol::within;
use super::site::{ROOT, Site, path};
use crate::twin::schedule::step::{Action, Change, Stall, Step};
use anyhow::Context;
use e2e::Process;
use etcd_client::MemberAddOptions;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};
use rustix::process::Signal;
use std::process::Command;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time for a command, or for a member to serve. etcd refuses changes of members for five seconds after a start.
pub(super) const PATIENCE_SECONDS: u64 = 12;

/// Carries out a step, and adds it to the timeline.
pub(super) async fn perform(site: &mut Site, step: &Step) -> anyhow::Result<()> {
    site.step += 1;
    // The time of day, as in the logs of the members.
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
    let (hours, minutes, seconds) = (now.tv_sec / 3600 % 24, now.tv_sec / 60 % 60, now.tv_sec % 60);
    println!(
        "{hours:02}:{minutes:02}:{seconds:02}.{:03} {:3} {step}",
        now.tv_nsec / 1_000_000,
        site.step
    );
    let result = act(site, step.machine, &step.action).await;
    result.inspect_err(|error| println!("{:19}failed: {error}", ""))
}

/// Tells `site.starts` of a step other than a start.
fn note(site: &mut Site, machine: usize, action: &Action) {
    match action {
        Action::Wipe => site.starts.on_new_files(machine, None),
        Action::CopyIn { from } => site.starts.on_new_files(machine, Some(*from)),
        Action::Member { .. } => site.starts.on_member_change(machine),
        Action::Await => site.note_await(machine),
        Action::Stall {
            what: Stall::Disk | Stall::AllLinks | Stall::PeerPort,
            seconds,
        } => site.machines[machine].stalled_until = Some(Instant::now() + Duration::from_secs(*seconds)),
        _ => {}
    }
}

async fn act(site: &mut Site, machine: usize, action: &Action) -> anyhow::Result<()> {
    let snapshot = format!("{ROOT}/disks/snapshot.db");
    let restore = format!(
        "snapshot restore {snapshot} --data-dir=data {}",
        site.engine_flag().unwrap_or_default()
    );
    if matches!(action, Action::Wipe | Action::CopyIn { .. }) {
        // etcd would continue on its deleted files, and no client would see the loss before its next start.
        site.end_process(machine, Signal::KILL).await;
    }
    note(site, machine, action);
    match action {
        Action::Configure(settings) => site.machines[machine].settings = Some(settings.clone()),
        Action::SetAddress(address) => site.machines[machine].address = *address,
        Action::Start | Action::StartForced | Action::StartWithDefaults => {
            site.start(machine, action).await?
        }
        Action::Stop => site.stop(machine, Signal::TERM).await,
        Action::Kill => site.stop(machine, Signal::KILL).await,
        Action::Signal(signal) => rotate_logs(site, machine, *signal).await?,
        Action::SaveSnapshot => {
            let arguments = format!(
                "--endpoints=http://{}:2379 snapshot save {snapshot}",
                site.host(machine)
            );
            tool(site, machine, "ctl", &arguments).await?;
        }
        Action::Restore { new_token } => {
            let settings = site.machines[machine].settings.as_ref().context("no settings")?;
            let arguments = format!(
                "{restore} --initial-advertise-peer-urls={} {}",
                site.peer_url(site.address(machine)),
                site.identity(settings, if *new_token { "-restored" } else { "" })
                    .join(" ")
            );
            tool(site, machine, "utl", &arguments).await?;
        }
        Action::RestoreWithDefaults => {
            tool(site, machine, "utl", &restore).await?;
        }
        Action::Defragment => tool(site, machine, "utl", "defrag --data-dir=data").await?,
        Action::Wipe => shell(machine, "rm -rf data").await?,
        Action::Chown => shell(machine, &format!("chown -R {0}:{0} .", site.platform.user)).await?,
        Action::CopyOut => shell(machine, "rm -rf copy && cp -aT data copy").await?,
        Action::CopyOutAgain => shell(machine, "cp -aT --remove-destination data copy").await?,
        Action::CopyOutLog => {
            shell(
                machine,
                "rm -rf copy/member/wal && cp -a data/member/wal copy/member/",
            )
            .await?
        }
        Action::CopyIn { from } => {
            shell(
                machine,
                &format!("cp -rT --remove-destination {} data", path(*from, "copy")),
            )
            .await?;
        }
        Action::Member { change, address } => {
            if *change == Change::Remove {
                site.end_applications(|application| {
                    application
                        .machine
                        .is_some_and(|used| site.address(used) == *address)
                });
            }
            let client = site.client(machine).await;
            let attempt = async || change_member(site, client.cluster_client(), *change, *address).await;
            site.retry(machine, PATIENCE_SECONDS, attempt).await?;
        }
        Action::Stall { what, seconds } => stall(site, machine, *what, *seconds).await,
        Action::Compact => {
            site.retry(machine, 3, async || guests::compact(site, machine).await)
                .await?
        }
        Action::Check(audit) => guests::check(site, machine, *audit).await?,
        Action::AwaitStalls => site.await_stalls().await,
        Action::Write { megabytes } => write_bulk(site, machine, *megabytes).await?,
        Action::Await => site.write(machine, "probe", PATIENCE_SECONDS).await?,
        Action::Pause { seconds } => sleep(Duration::from_secs(*seconds)).await,
        Action::Lead => site.retry(machine, 2, async || lead(site, machine).await).await?,
        Action::WaiveWrites(cluster) => {
            site.acknowledged.waived.set(Some(*cluster));
            // The source of a backup must have all earlier writes. A second write makes the commit of the first durable.
            for _ in 0..2 {
                join_all(
                    site.switched_on()
                        .into_iter()
                        .map(|member| site.write(member, "probe", 4)),
                )
                .await;
            }
        }
        Action::RequireWrites => site.acknowledged.waived.set(None),
    }
    Ok(())
}

/// Fails if the signal ends the server, and starts it again. A member that stayed down would escape the later steps, and could
/// make its twin look better for that.
async fn rotate_logs(site: &mut Site, machine: usize, signal: Signal) -> anyhow::Result<()> {
    let was_running = site.is_running(machine);
    site.signal(machine, signal);
    sleep(Duration::from_secs(1)).await;
    if !was_running || site.is_running(machine) {
        return Ok(());
    }
    site.start(machine, &Action::Start).await?;
    site.write(machine, "probe", PATIENCE_SECONDS).await?;
    anyhow::bail!("the signal has ended the server")
}

async fn stall(site: &mut Site, machine: usize, what: Stall, seconds: u64) {
    // The harm of one broken link depends on who leads, and after a restart that differs between the twins.
    let mut members = site.switched_on().into_iter();
    if let Stall::LinkTo(_) = what
        && let Some(first) = members.find(|other| site.cluster(*other) == site.cluster(machine))
    {
        let _ = within(2, lead(site, first)).await;
    }
    super::stalls::begin(site, machine, what, Duration::from_secs(seconds))
}

/// Runs the server's tool whose name ends with `suffix`, as root.
pub(super) async fn tool(site: &Site, machine: usize, suffix: &str, arguments: &str) -> anyhow::Result<()> {
    let product = if site.programs.is_etcd { "etcd" } else { "quorate" };
    let program = site.programs.server.with_file_name(format!("{product}{suffix}"));
    finish(
        site.command(machine, 0)
            .arg(program)
            .args(arguments.split_whitespace()),
    )
    .await
}

async fn shell(machine: usize, script: &str) -> anyhow::Result<()> {
    finish(
        Command::new("sh")
            .args(["-c", script])
            .current_dir(path(machine, "")),
    )
    .await
}

async fn finish(command: &mut Command) -> anyhow::Result<()> {
    let mut process = Process::start(command, format!("{ROOT}/disks/output").into())?;
    let ended = async {
        loop {
            match process.exit_status() {
                Some(status) if status.success() => return Ok(()),
                Some(_) => anyhow::bail!("{}", process.log().lines().last().unwrap_or_default()),
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    within(2 * PATIENCE_SECONDS, ended).await
}

/// Succeeds if the list shows the change already, because an attempt without a response may have made it.
async fn change_member(
    site: &Site,
    mut client: etcd_client::ClusterClient,
    change: Change,
    address: usize,
) -> anyhow::Result<()> {
    let list = client.member_list().await?;
    let find = |address| {
        list.members()
            .iter()
            .find(|member| member.peer_urls().contains(&site.peer_url(address)))
    };
    match (change, find(address)) {
        (Change::Invite, _) if !site.programs.is_etcd => {}
        (Change::Add | Change::AddLearner | Change::Invite, None) => {
            let options = (change != Change::Add).then(|| MemberAddOptions::new().with_is_learner());
            client.member_add([site.peer_url(address)], options).await?;
        }
        (Change::Promote, Some(member)) if member.is_learner() => {
            drop(client.member_promote(member.id()).await?)
        }
        (Change::Remove, Some(member)) => match client.member_remove(member.id()).await {
            // An earlier attempt has been applied while this one waited.
            Err(error) if error.to_string().contains("member not found") => {}
            result => drop(result?),
        },
        (Change::MoveTo(new), Some(member)) => {
            drop(client.member_update(member.id(), [site.peer_url(new)]).await?)
        }
        (Change::MoveTo(new), None) if find(new).is_some() => {}
        (Change::Promote | Change::MoveTo(_), None) => anyhow::bail!("no member has this address"),
        (Change::Add | Change::AddLearner | Change::Invite | Change::Promote, Some(_))
        | (Change::Remove, None) => {}
    }
    Ok(())
}

async fn write_bulk(site: &Site, machine: usize, megabytes: u64) -> anyhow::Result<()> {
    let (client, mut random) = (site.client(machine).await, support::SplitMix64(0));
    let value: Vec<u8> = (0..62_500).flat_map(|_| random.next().to_le_bytes()).collect();
    let put = async |number: u64| {
        within(
            PATIENCE_SECONDS,
            client
                .kv_client()
                .put(format!("bulk/{}", number % 8), value.clone(), None),
        )
        .await
        .map(drop)
    };
    // Several at once, so that they fill a narrow link.
    futures::stream::iter(0..2 * megabytes)
        .map(put)
        .buffer_unordered(4)
        .try_collect()
        .await
}

async fn lead(site: &Site, machine: usize) -> anyhow::Result<()> {
    let status = site.client(machine).await.status().await?;
    let id = status.header().context("no header")?.member_id();
    if status.leader() == id {
        return Ok(());
    }
    for other in site.switched_on() {
        if site.cluster(other) == site.cluster(machine)
            && site.client(other).await.move_leader(id).await.is_ok()
        {
            return Ok(());
        }
    }
    anyhow::bail!("no leader hands over")
}
