//! The events of members that share a process.

use crate::{LIMIT, as_user, config_with, memory, url, with_client};
use member::Member;
use model::pb::etcdserverpb::{AuthUserAddRequest, AuthUserGrantRoleRequest};
use model::pb::quorate::console::v1::{ClusterEvent, OverviewRequest};
use std::time::Duration;

/// Returns the ID and the events of a member, once one of them is the wanted one.
fn events_with(
    port: u16,
    user: Option<&str>,
    wanted: impl Fn(&ClusterEvent) -> bool,
) -> (u64, Vec<ClusterEvent>) {
    let request = OverviewRequest {
        with_timeline: true,
        ..OverviewRequest::default()
    };
    as_user(port, user, async |client| {
        let poll = async {
            loop {
                let overview = client.overview(request).await?;
                if overview.events.iter().any(&wanted) {
                    return Ok((overview.header.unwrap().member_id, overview.events));
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::time::timeout(LIMIT, poll)
            .await
            .expect("the event appears")
    })
}

/// Fault: members in one process get no events, or those of each other.
#[test]
fn each_member_gets_its_own_events() {
    let directory = tempfile::tempdir().unwrap();
    let start = |port, is_forced| {
        let force = format!("--force-new-cluster={is_forced}");
        let config = config_with(directory.path(), port, &[port], &[&force]);
        let mut member = Member::start_on(config, memory()).unwrap();
        member.wait_until_ready(LIMIT).unwrap();
        member
    };
    let _other = start(1460, false);
    start(1462, false).stop().unwrap();
    let _forced = start(1462, true);

    let is_forced = |event: &ClusterEvent| event.description == "Was forced to form a new cluster alone.";
    let (forced, mut events) = events_with(1462, None, is_forced);
    events.retain(is_forced);
    assert_eq!(Vec::from_iter(events.iter().map(|event| event.member)), [forced]);
    let (_, events) = events_with(1460, None, |_| true);
    assert!(!events.iter().any(is_forced), "{events:?}");
}

/// Fault: a failed login is missing on another member, is attributed to the wrong one, or is shown to every user.
#[test]
fn only_root_sees_a_failed_login_on_any_member() {
    let directory = tempfile::tempdir().unwrap();
    let ports = [1470, 1472];
    let mut members = ports.map(|port| {
        let config = config_with(directory.path(), port, &ports, &["--bcrypt-cost=4"]);
        Member::start_on(config, memory()).unwrap()
    });
    for member in &mut members {
        member.wait_until_ready(LIMIT).unwrap();
    }
    with_client(1470, async |client| {
        for user in ["root", "guest"] {
            let (name, password) = (user.into(), user.into());
            client
                .user_add(AuthUserAddRequest {
                    name,
                    password,
                    ..Default::default()
                })
                .await?;
        }
        let (user, role) = ("root".into(), "root".into());
        client
            .user_grant_role(AuthUserGrantRoleRequest { user, role })
            .await?;
        client.auth_enable(Default::default()).await?;
        let options = rpc_client::Options {
            credentials: Some(("billing".into(), "wrong".into())),
            endpoints: vec![url(1470)],
            dial_timeout: LIMIT,
            timeout: Some(LIMIT),
            ..Default::default()
        };
        assert!(rpc_client::Client::connect(options).await.is_err());
        Ok(())
    });

    let names_client = |event: &ClusterEvent| event.description.contains("billing");
    let (rejecting, _) = events_with(1470, Some("root"), names_client);
    for port in ports {
        let (_, mut events) = events_with(port, Some("root"), names_client);
        events.retain(names_client);
        assert_eq!(
            Vec::from_iter(events.iter().map(|event| event.member)),
            [rejecting]
        );
        let (_, events) = events_with(port, Some("guest"), |_| true);
        assert!(!events.iter().any(names_client), "{events:?}");
    }
}
