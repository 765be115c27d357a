//! Every probe and every `--cluster` command, against a voter, a learner, a spare and a replica.

use crate::ctl::quoratectl;
use anyhow::ensure;
use e2e::{Cluster, Setup, eventually, get, send};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

const CLUSTER_COMMANDS: [&[&str]; 4] = [
    &["endpoint", "health"],
    &["endpoint", "status"],
    &["endpoint", "hashkv"],
    &["defrag"],
];

const PROBES: [&str; 8] = [
    "/health",
    "/health?serializable=true",
    "/livez",
    "/readyz?exclude=non_learner",
    "/readyz/linearizable_read",
    "/version",
    "/metrics",
    "/readyz",
];

/// Returns the status of `grpc.health.v1`, whose response has the encoding of a single number.
async fn grpc_health(endpoint: String, needs_leader: bool) -> anyhow::Result<u32> {
    let channel = tonic::transport::Endpoint::new(endpoint)?.connect().await?;
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await?;
    let codec = tonic_prost::ProstCodec::<(), u32>::default();
    let path = "/grpc.health.v1.Health/Check".parse()?;
    let mut request = tonic::Request::new(());
    if needs_leader {
        request.metadata_mut().insert("hasleader", "true".parse()?);
    }
    Ok(client.unary(request, path, codec).await?.into_inner())
}

/// Runs everything against each member. `unready` are those to which load balancers must send no clients.
async fn check_all(cluster: &Cluster, unready: [usize; 2], login: &[&str]) {
    for (number, member) in cluster.members.iter().enumerate() {
        for probe in PROBES {
            let is_refused = probe == "/readyz" && unready.contains(&number);
            eventually(TIMEOUT, async || {
                let (status, body) = get(member.client_port, probe).await?;
                ensure!(
                    status == if is_refused { 503 } else { 200 },
                    "{probe} at m{number}: {body}"
                );
                Ok(())
            })
            .await;
        }
        assert_eq!(
            grpc_health(member.endpoint(), false).await.expect("a response"),
            1,
            "m{number}"
        );
        let is_chosen = grpc_health(member.endpoint(), true).await.is_ok();
        assert_eq!(
            is_chosen,
            !unready.contains(&number),
            "a client's probe of m{number}"
        );

        let ctl = quoratectl(&[member.endpoint()]);
        for command in CLUSTER_COMMANDS {
            let output = ctl.ok(&[login, command, &["--cluster"]].concat());
            let names_all = cluster
                .endpoints()
                .iter()
                .all(|endpoint| output.contains(endpoint));
            assert!(names_all, "{command:?} at m{number}: {output}");
        }
        for stream in ["--stream=false", "--stream"] {
            let get = [login, &["get", "key", stream]].concat();
            let read = ctl.ok(&[&get[..], &["--consistency=s"]].concat());
            assert_eq!(read, "key\nvalue\n");
            let (is_linearizable, output) = ctl.run(&get, "");
            assert_eq!(is_linearizable, !unready.contains(&number), "{output}");
        }
        assert_eq!(ctl.ok(&[login, &["lease", "list"]].concat()), "found 0 leases\n");
        let (is_written, output) = ctl.run(&[login, &["put", "other", "value"]].concat(), "");
        assert_eq!(is_written, !unready.contains(&number), "{output}");
    }
}

/// Catches: probes and nightly jobs fail for as long as the cluster has a learner, or miss its alarms.
#[tokio::test(flavor = "multi_thread")]
async fn every_role_answers_probes_and_cluster_commands() {
    let setup = Setup::default()
        .flag("--max-learners=3")
        .flag("--target-voters=3");
    let mut cluster = setup.start(3).await;
    let voter = quoratectl(&cluster.endpoints()[..1]);
    voter.ok(&["put", "key", "value"]);
    cluster.start_replica().await;
    let spare = cluster.add_member(true).await;
    cluster.members[spare].start();
    cluster.members[spare].wait_for_log("stands by as a spare").await;
    let learner = cluster.add_member(true).await;
    cluster.members[learner].replace_flag("target-voters", &[]);
    cluster.members[learner].start();
    for member in [spare, learner] {
        cluster.members[member]
            .wait_for_log("ready to serve client requests")
            .await;
    }
    check_all(&cluster, [spare, learner], &[]).await;

    let alarm = r#"{"action":"ACTIVATE","alarm":"CORRUPT","memberID":"1"}"#;
    let raised = send(
        cluster.members[0].client_port,
        "POST",
        "/v3/maintenance/alarm",
        &[],
        alarm,
    )
    .await;
    assert_eq!(raised.expect("a response").0, 200);
    let at_spare = quoratectl(&[cluster.members[spare].endpoint()]);
    let (is_healthy, output) = at_spare.run(&["endpoint", "health"], "");
    assert!(
        !is_healthy && output.contains("Active Alarm(s): CORRUPT"),
        "{output}"
    );
    voter.ok(&["alarm", "disarm"]);

    voter.ok(&["user", "add", "root:secret"]);
    voter.ok(&["auth", "enable"]);
    check_all(&cluster, [spare, learner], &["--user=root:secret"]).await;
    let (is_accepted, output) = at_spare.run(&["--user=root:wrong", "endpoint", "status"], "");
    assert!(
        !is_accepted && output.contains("authentication failed"),
        "{output}"
    );

    cluster.members[..3].iter_mut().for_each(e2e::Member::kill);
    assert!(!at_spare.run(&["--user=root:secret", "endpoint", "health"], "").0);
}
