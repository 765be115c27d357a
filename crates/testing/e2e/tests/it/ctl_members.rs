//! Commands of quoratectl that choose among the members, or compare them.

use crate::ctl::quoratectl;
use e2e::{Cluster, Setup};

/// Fault: the endpoints that the manual has users export, and the names that `top` shows, are rejected.
#[tokio::test(flavor = "multi_thread")]
async fn commands_accept_all_endpoints_and_the_names_of_members() {
    let mut cluster = Cluster::start(3).await;
    let ctl = quoratectl(&cluster.endpoints());
    let follower = (cluster.leader().await + 1) % 3;
    ctl.ok(&["move-leader", &format!("m{follower}")]);
    assert_eq!(cluster.leader().await, follower);

    let (success, text) = ctl.run(&["member", "remove", "m7"], "");
    assert!(!success && text.contains("no member has the name"), "{text}");
    cluster.members[0].stop().await;
    let file = cluster.dir().join("backup.db");
    ctl.ok(&["snapshot", "save", file.to_str().unwrap()]);
    crate::restore::ok(&["snapshot", "status", file.to_str().unwrap()]);
}

/// Fault: members that were started alone before they were configured as a cluster take separate writes, and look healthy.
#[tokio::test(flavor = "multi_thread")]
async fn members_that_were_first_started_alone_stop_unless_they_may_grow() {
    let mut cluster = Setup::default().prepare(2);
    let everyone = [format!("--initial-cluster={}", cluster.initial_cluster())];
    for member in &mut cluster.members {
        member.replace_flag("initial-cluster", &[]);
        member.start();
    }
    cluster.wait_ready().await;
    let ctl = quoratectl(&cluster.endpoints()[..1]);
    assert!(!ctl.ok(&["endpoint", "health"]).contains("Warning"));
    let (success, text) = quoratectl(&cluster.endpoints()).run(&["snapshot", "save", "/nonexistent/db"], "");
    assert!(!success && text.contains("different clusters"), "{text}");

    let existing = ["--initial-cluster-state=existing".to_owned()];
    let assert_refused = async |member: &mut e2e::Member| {
        member.start();
        assert!(!member.wait(std::time::Duration::from_secs(60)).await.success());
        let log = member.log();
        assert!(
            log.contains("was bootstrapped alone") && log.contains("member set-aside"),
            "{log}"
        );
    };
    for member in &mut cluster.members {
        member.stop().await;
    }
    for member in &mut cluster.members {
        member.replace_flag("initial-cluster", &everyone);
        assert_refused(member).await;
        member.replace_flag("initial-cluster-state", &existing);
    }
    cluster.members[0].start();
    cluster.members[0].wait_for_log("this member runs alone").await;
    assert_refused(&mut cluster.members[1]).await;
    ctl.ok(&["put", "key", "value"]);
    for command in [&["endpoint", "health"][..], &["endpoint", "status"], &["top"]] {
        let text = ctl.ok(command);
        assert!(
            text.contains("does not share its writes with m1") && text.contains("set-aside"),
            "{text}"
        );
    }
    // Installers replace a member that has an error in its status.
    assert!(cluster.status(0).await.unwrap().errors().is_empty());

    ctl.ok(&[
        "member",
        "add",
        "m1",
        "--learner",
        "--peer-urls",
        &cluster.members[1].peer_url(),
    ]);
    assert!(!ctl.ok(&["endpoint", "status"]).contains("Warning"));
}
