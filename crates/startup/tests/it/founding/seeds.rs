//! Settings of an empty member, with and without a wrong URL.

use startup::founding::{Candidate, FoundingId, Record, SeedBug, Seeds, Start};
use state_machine::membership::{Change, Cluster, InitialCluster, Member};

const TOKEN: &str = "etcd-cluster";
const RUNNING: &str = "m1=http://a1:1,m2=http://a2:1,m3=http://a3:1";

fn running() -> Cluster {
    Cluster::bootstrap(&InitialCluster::parse(RUNNING).unwrap(), TOKEN).unwrap()
}

/// Returns whether the member `own` with these settings joins a cluster that has responded at `url`.
fn joins(own: &str, settings: &str, url: &str, cluster: &Cluster, record: Option<&Record>) -> bool {
    let seeds = Seeds {
        members: &InitialCluster::parse(settings).unwrap(),
        token: TOKEN,
        own,
        has_names: true,
    };
    let urls = &[url.to_owned()];
    seeds.confirm(&Candidate {
        cluster,
        urls,
        record,
    })
}

/// Returns the settings with one wrong URL that lead into the running cluster.
fn misleading_settings() -> Vec<String> {
    let mut found = Vec::new();
    // A single entry with the right name cannot be recognized as wrong.
    for (prefix, sizes) in [("b", 2..=5), ("m", 3..=5)] {
        for size in sizes {
            for (wrong, target) in (2..=size).flat_map(|wrong| (1..=3).map(move |target| (wrong, target))) {
                let url = format!("http://a{target}:1");
                let entry = |n| match n == wrong {
                    true => format!("{prefix}{n}={url}"),
                    false => format!("{prefix}{n}=http://b{n}:1"),
                };
                let settings = (1..=size).map(entry).collect::<Vec<_>>().join(",");
                if joins(&format!("{prefix}1"), &settings, &url, &running(), None) {
                    found.push(settings);
                }
            }
        }
    }
    found
}

#[test]
fn one_wrong_url_joins_no_cluster() {
    assert_eq!(misleading_settings(), Vec::<String>::new());
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, SeedBug, || !misleading_settings()
    .is_empty());

#[test]
fn right_settings_join_through_one_running_member() {
    for (own, settings, url) in [
        ("m1", RUNNING, "http://a2:1"),
        ("m4", RUNNING, "http://a2:1"),
        ("m4", "m1=http://a1:1,m2=http://a2:1", "http://a2:1"),
        ("m4", "m2=http://a2:1,m4=http://a4:1", "http://a2:1"),
        ("m4", "any=http://balancer:1", "http://balancer:1"),
        ("m4", "x=http://a1:1,y=http://a2:1,z=http://a3:1", "http://a2:1"),
    ] {
        assert!(joins(own, settings, url, &running(), None), "{own}: {settings}");
    }
}

#[test]
fn a_replaced_member_counts_for_its_entry() {
    let mut cluster = running();
    let gone = cluster.member_by_name("m1").unwrap().id;
    let successor = Member::new("m4", &["http://a4:1".to_owned()], "", Some(1), false).unwrap();
    cluster.apply(&Change::Add(successor), None).unwrap();
    cluster.apply(&Change::Remove(gone), None).unwrap();
    let mut record = Record::at_start(None, (1, 2), Start::Force(FoundingId(3)), 4);
    let settings = "m1=http://a1:1,m2=http://a2:1";
    assert!(!joins("m5", settings, "http://a2:1", &cluster, Some(&record)));
    record.directories.insert(gone.0, 5);
    assert!(joins("m5", settings, "http://a2:1", &cluster, Some(&record)));
}
