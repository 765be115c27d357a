//! A standby site: the planned switch, the promotion, and the return of the old site.

use crate::replicas::{TIMEOUT, ctl, use_whole_api};
use anyhow::ensure;
use e2e::{Cluster, HealthyClient, Setup, Writer, eventually};
use etcd_client::WatchOptions;

/// Starts the voters m0 to m2, and the replicas m3 to m5.
async fn two_sites(setup: Setup) -> Cluster {
    let mut cluster = setup.flag("--max-learners=3").start(3).await;
    for _ in 0..3 {
        cluster.start_replica().await;
    }
    cluster
}

/// Runs a command that must succeed, and returns its output.
fn run(endpoints: &[String], command: &str) -> String {
    let (is_ok, output) =
        tokio::task::block_in_place(|| ctl(endpoints, &command.split(' ').collect::<Vec<_>>()));
    assert!(is_ok, "{command}: {output}");
    output
}

/// Runs a command that must fail with this text.
fn refuses(endpoints: &[String], command: &str, text: &str) {
    let (is_ok, output) = ctl(endpoints, &command.split(' ').collect::<Vec<_>>());
    assert!(!is_ok && output.contains(text), "{command}: {output}");
}

fn voters(endpoints: &[String], flags: &str) -> Vec<String> {
    let list = run(endpoints, &format!("member list{flags}"));
    let voters = list.lines().filter(|line| line.ends_with("false"));
    let mut names: Vec<String> = voters
        .filter_map(|line| Some(line.split(", ").nth(2)?.to_owned()))
        .collect();
    names.sort();
    names
}

/// Repeats `site promote` until the replicas have noticed the loss of their leader.
async fn promote(standby: &[String], flags: &str) -> String {
    eventually(TIMEOUT, async || {
        let command = format!("site promote --dry-run{flags}");
        let (is_ok, output) = ctl(standby, &command.split(' ').collect::<Vec<_>>());
        ensure!(is_ok && output.contains("Nothing was changed"), "{output}");
        Ok(())
    })
    .await;
    run(standby, &format!("site promote{flags}"))
}

/// Catches: a switch loses or fails a request, or a demoted member needs new flags.
#[tokio::test(flavor = "multi_thread")]
async fn a_switch_and_the_way_back_fail_no_request() {
    let mut cluster = two_sites(Setup::default().flag("--target-voters=3")).await;
    let endpoints = cluster.endpoints();
    refuses(&endpoints, "site switch m3 m9", "the cluster has no member");
    assert!(run(&endpoints, "site switch m3 m4 m5 --dry-run").contains("Would make m3 the leader."));
    assert_eq!(voters(&endpoints, ""), ["m0", "m1", "m2"]);

    let writer = Writer::start(&endpoints, "switch/", 6);
    let client = HealthyClient::start(endpoints[0].clone()).await;
    writer.progress(50).await;
    run(&endpoints[..1], "site switch m3 m4 m5");
    assert_eq!(voters(&endpoints, ""), ["m3", "m4", "m5"]);
    assert!(cluster.leader().await >= 3);
    writer.progress(50).await;
    cluster.members[1].stop().await;
    cluster.members[1].start();
    cluster.wait_serving(1).await;
    use_whole_api(&cluster, 1).await;
    run(&endpoints[..1], "site switch m0 m1 m2");
    assert_eq!(voters(&endpoints, ""), ["m0", "m1", "m2"]);
    client.assert_served().await;
    writer.finish_and_check(&endpoints, "switch/").await;
    cluster.assert_same_hash().await;
}

/// Catches: a promotion beside a quorum, a revision with two meanings, or an old site that serves again.
#[tokio::test(flavor = "multi_thread")]
async fn the_standby_continues_and_the_old_site_becomes_the_standby() {
    let mut cluster = two_sites(Setup::default()).await;
    let endpoints = cluster.endpoints();
    let (first, standby) = endpoints.split_at(3);
    run(first, "put kept 1");
    refuses(standby, "site promote", "still have a quorum");
    refuses(first, "site promote", "nothing to promote");
    run(&standby[..1], "get kept");

    cluster.members[..3].iter_mut().for_each(|it| it.kill());
    let seen = cluster
        .status(3)
        .await
        .expect("a status")
        .header()
        .expect("a header")
        .revision();
    let output = promote(standby, "").await;
    assert!(
        output.contains("Removing m0, m1, m2.") && output.contains("accepts writes"),
        "{output}"
    );
    assert_eq!(voters(standby, ""), ["m3", "m4", "m5"]);
    assert!(run(standby, "site promote").contains("promoted already"));
    run(standby, "put new 1");
    for member in 3..6 {
        assert!(!cluster.members[member].log().contains("applySnapshot"));
        let mut client = cluster.client_of(member).await;
        assert_eq!(client.get("kept", None).await.expect("a read").count(), 1);
        let options = WatchOptions::new().with_start_revision(seen + 1);
        let mut watch = client.watch("new", Some(options)).await.expect("a watch");
        assert!(
            watch
                .message()
                .await
                .expect("a response")
                .expect("a response")
                .created()
        );
        let ended = watch.message().await.expect("a response").expect("a response");
        assert!(ended.compact_revision() > seen + 1_000_000, "{ended:?}");
    }

    let seeds: Vec<String> = cluster.members[3..]
        .iter()
        .map(|it| format!("{}={}", it.name, it.peer_url()))
        .collect();
    for member in &mut cluster.members[..3] {
        member.start();
        assert!(!member.wait(TIMEOUT).await.success());
        assert!(
            member.log().contains("was promoted, and continues without"),
            "{}",
            member.log()
        );
        std::fs::rename(member.data_dir(), member.data_dir().with_extension("old"))
            .expect("the data is kept");
        member.replace_flag(
            "initial-cluster",
            &[
                "--replica".to_owned(),
                format!("--initial-cluster={}", seeds.join(",")),
            ],
        );
        member.start();
        member.wait_for_log("ready to serve client requests").await;
    }
    run(standby, "site switch m0 m1 m2");
    assert_eq!(run(first, "get new --print-value-only"), "1\n");
    cluster.assert_same_hash().await;
}

/// Catches: replicas that have restarted wait for the lost voters, and do not respond to the promotion. Or the command
/// removes a replica with newer data, because the operator has left it out.
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_has_restarted_can_be_promoted() {
    let mut cluster = two_sites(Setup::default()).await;
    let standby = cluster.endpoints().split_off(3);
    cluster.members[5].stop().await;
    run(&standby[..1], "put kept 1");
    cluster.members[3].stop().await;
    cluster.members.iter_mut().for_each(|it| it.kill());
    cluster.members[3..].iter_mut().for_each(|it| it.start());
    eventually(TIMEOUT, async || {
        let (is_ok, output) = ctl(&standby[2..], &["site", "promote", "--dry-run"]);
        ensure!(
            !is_ok && output.contains("has newer data, but is not among the endpoints"),
            "{output}"
        );
        Ok(())
    })
    .await;
    promote(&standby, "").await;
    assert_eq!(voters(&standby, ""), ["m3", "m4", "m5"]);
    assert_eq!(run(&standby, "get kept --print-value-only"), "1\n");
}

/// Catches: the other replicas get further entries from the old site, and cannot follow the promoted one.
#[tokio::test(flavor = "multi_thread")]
async fn a_forced_promotion_under_writes_keeps_all_replicas() {
    let cluster = two_sites(Setup::default()).await;
    let endpoints = cluster.endpoints();
    let (first, standby) = endpoints.split_at(3);
    let writer = Writer::start(first, "old/", 4);
    writer.progress(50).await;
    run(standby, "site promote --force");
    assert_eq!(voters(standby, ""), ["m3", "m4", "m5"]);
    for endpoint in standby.chunks(1) {
        let (_, output) = ctl(endpoint, &["site", "promote", "--force"]);
        assert!(
            output.contains("nothing to promote") || output.contains("promoted already"),
            "{output}"
        );
    }
}

/// Catches: a promotion needs a login that only a quorum can give, or the old site serves although the backup has the mark.
#[tokio::test(flavor = "multi_thread")]
async fn the_backup_stops_an_old_site_that_cannot_reach_the_new_one() {
    let destination = tempfile::tempdir().expect("a directory");
    let flag = format!("--backup-destination={}", destination.path().display());
    let mut cluster = Setup::default()
        .flag(&flag)
        .flag("--bcrypt-cost=4")
        .start(1)
        .await;
    cluster.start_replica().await;
    let endpoints = cluster.endpoints();
    for command in [
        "user add root:secret",
        "user add tim:tim",
        "user grant-role root root",
        "auth enable",
    ] {
        run(&endpoints[..1], command);
    }
    run(&endpoints[1..], "put kept 1 --user=root:secret");
    cluster.members[0].kill();
    eventually(TIMEOUT, async || {
        let (_, output) = ctl(&endpoints[1..], &["site", "promote", "--user=tim:tim"]);
        ensure!(output.contains("permission denied"), "{output}");
        Ok(())
    })
    .await;
    let (_, output) = ctl(&endpoints[1..], &["site", "promote", "--user=root:wrong"]);
    assert!(
        output.contains("authentication failed") && !output.contains("leave it out"),
        "{output}"
    );
    promote(&endpoints[1..], " --user=root:secret").await;
    assert_eq!(voters(&endpoints[1..], " --user=root:secret"), ["m1"]);
    cluster.members[1]
        .wait_for_log("marked the old site as replaced")
        .await;
    cluster.members[1].kill();

    let old = &mut cluster.members[0];
    old.start();
    assert!(!old.wait(TIMEOUT).await.success());
    assert!(
        old.log().contains("was promoted, and continues without") && !old.log().contains("ready to serve"),
        "{}",
        old.log()
    );
}

/// Catches: a promotion removes the members that an interrupted switch has made voters, or reports success beside an alarm.
#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_during_a_switch_keeps_the_standby() {
    let mut cluster = two_sites(Setup::default().flag("--quota-backend-bytes=100000")).await;
    let standby = cluster.endpoints().split_off(3);
    for member in 3..6 {
        cluster.promote(member).await;
    }
    standby
        .chunks(1)
        .for_each(|endpoint| drop(run(endpoint, "put kept 1")));
    cluster.members[..3].iter_mut().for_each(|member| member.kill());
    eventually(TIMEOUT, async || {
        for member in 3..6 {
            ensure!(
                cluster.status(member).await?.leader() == 0,
                "m{member} has a leader"
            );
        }
        Ok(())
    })
    .await;
    let output = promote(&standby, "").await;
    assert!(
        output.contains("Did not reach m0") && output.contains("Removing m0, m1, m2."),
        "{output}"
    );
    assert_eq!(voters(&standby, ""), ["m3", "m4", "m5"]);

    eventually(TIMEOUT, async || {
        let mut client = cluster.client_of(3).await;
        assert!(client.put("large", vec![0; 200_000], None).await.is_err());
        let (is_ok, output) = ctl(&standby, &["site", "promote"]);
        ensure!(
            !is_ok && output.contains("the alarm NOSPACE is active"),
            "{output}"
        );
        Ok(())
    })
    .await;
}

/// Catches: the command trusts a replica that is only cut off, although it reaches the voter itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_asks_the_old_site_itself() {
    let mut cluster = Setup::default().start(1).await;
    cluster.start_replica().await;
    let endpoints = cluster.endpoints();
    // Nothing listens at the advertised peer URLs any more.
    for member in cluster.members.iter_mut().rev() {
        member.stop().await;
        member.replace_flag(
            "listen-peer-urls",
            &[format!(
                "--listen-peer-urls=http://127.0.0.2:{}",
                member.peer_port
            )],
        );
    }
    cluster.start_all();
    eventually(TIMEOUT, async || {
        let (_, list) = ctl(&endpoints[..1], &["member", "list"]);
        ensure!(list.contains("Learner m1 cannot reach a leader"), "{list}");
        Ok(())
    })
    .await;
    refuses(
        &endpoints[1..],
        "site promote --dial-timeout=30s",
        "responding to this command: m0",
    );
}
