//! No flag, YAML key, command, route, metric or item of proto/ of a release since 0.6 disappears, unless the changelog
//! has its upgrade step.

use compare::compatibility::surface::{self, Surface};
use compare::compatibility::{Build, recorded};

/// Commands that were removed on purpose, along with their flags.
const WITHDRAWN: &[&str] = &["quorateutl setup member", "quorateutl downgrade"];

/// A peer call that 0.6 makes only after `LeaseKeepAlives` has failed with `UNIMPLEMENTED`.
const WITHDRAWN_CALL: &str = "call quorate.peer.Peer/LeaseKeepAlive ";

/// A message that no call has used. It repeated three fields of `OverviewResponse`, for a second decoder.
const WITHDRAWN_MESSAGE: &str = "field quorate.console.v1.OverviewExtension.";

/// Items of each kind that no version has. Catches a probe that accepts everything.
const INVENTED: &[&str] = &[
    "call etcdserverpb.KV/Invented one .etcdserverpb.PutRequest one .etcdserverpb.PutResponse",
    "command quorate invented",
    "command quorate gateway invented",
    "command quoratectl invented",
    "command quoratectl member invented",
    "command quorateutl snapshot invented",
    "field etcdserverpb.PutRequest.key 99 TYPE_BYTES",
    "flag quorate --invented",
    "flag quorate dev --invented",
    "flag quorate gateway start --invented",
    "flag quorate grpc-proxy start --invented",
    "flag quoratectl --invented",
    "flag quoratectl get -Z",
    "flag quoratectl member add --prefix",
    "flag quorateutl snapshot restore --invented",
    "key invented",
    "key storage.invented",
    "label etcd_server_has_leader invented",
    "route client GET /invented",
    "route client POST /v3/kv/invented",
    "route peer GET /invented",
    "route peer POST /invented",
    "value mvccpb.Event.EventType.PUT 99",
];

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_a_release_disappears() {
    let files = recorded(surface::FILE);
    assert!(
        files.iter().any(|file| file.ends_with("8b7e0fdd/surface.txt")),
        "{files:?}"
    );
    let invented: Surface = INVENTED.iter().map(|item| (*item).to_owned()).collect();
    let mut items = invented.clone();
    for file in files {
        items.extend(std::fs::read_to_string(file).unwrap().lines().map(str::to_owned));
    }
    let missing = surface::missing(&Build::current(), &crate::compatibility::repository(), &items)
        .await
        .unwrap();
    let mut lost: Vec<_> = missing.difference(&invented).collect();
    lost.retain(|item| !item.starts_with(WITHDRAWN_CALL) && !item.starts_with(WITHDRAWN_MESSAGE));
    let changelog = std::fs::read_to_string(crate::compatibility::repository().join("CHANGELOG.md")).unwrap();
    for command in WITHDRAWN {
        assert!(
            changelog.contains(&format!("**If a script runs `{command}`,**")),
            "{command}"
        );
        lost.retain(|item| {
            **item != format!("command {command}") && !item.starts_with(&format!("flag {command} -"))
        });
    }
    assert!(
        lost.is_empty(),
        "a release had these items, so they must stay: {lost:#?}"
    );
    let accepted: Vec<_> = invented.difference(&missing).collect();
    assert!(
        accepted.is_empty(),
        "the probes accept items that do not exist: {accepted:#?}"
    );
}
