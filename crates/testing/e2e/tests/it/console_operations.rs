//! The web console in outages, and its changes of users, roles and members.

use crate::console_pages::{LocalConsole, address, log_in};
use crate::ctl::quoratectl;
use e2e::{Browser, Cluster, Setup, Tab};
use prerequisites::needs;
use serde_json::json;

/// Clicks the element with this name for screen readers.
async fn press(tab: &mut Tab, name: &str) {
    let selector = json!(format!("[aria-label='{name}']"));
    tab.wait_for(&format!(
        "(node => (node?.click(), Boolean(node)))(document.querySelector({selector}))"
    ))
    .await;
}

/// Fills the fields of the open dialog, confirms it, and waits until it has closed.
async fn confirm(tab: &mut Tab, fields: &[(&str, &str)], action: &str) {
    for (name, value) in fields {
        tab.fill(&format!("dialog [name={name}]"), value).await;
    }
    tab.click("dialog button", action).await;
    tab.wait_for("!document.querySelector('dialog')").await;
}

/// Fault: the page denies a write that may be applied, or calls a cluster healthy that does not respond.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_page_claims_only_what_it_knows() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Cluster::start(1).await;
    cluster.client().await.put("key", "old", None).await.unwrap();
    let console = LocalConsole::start(&cluster.endpoints(), &[]);
    let mut tab = browser.tab().await;
    tab.open(&format!("{}#/keys/key", console.url)).await;
    tab.wait_for_text("Healthy").await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "new").await;
    cluster.members[0].pause();
    tab.click("button", "Save").await;
    tab.wait_for_text("The outcome is unknown").await;
    cluster.members[0].resume();
    // The member applies the first attempt or drops it. After this put, the state is that of the first case.
    cluster.client().await.put("key", "new", None).await.unwrap();
    tab.click("button", "Save").await;
    tab.wait_for_text("The key has had this value since revision")
        .await;

    tab.click("nav .long", "Overview").await;
    tab.wait_for_text("The member is healthy").await;
    cluster.members[0].kill();
    tab.wait_for_text("docs/recover/outage.md#no-member-responds")
        .await;
    let text = tab.eval("document.body.innerText").await.unwrap().to_string();
    assert!(
        text.contains("Unknown") && !text.to_lowercase().contains("healthy"),
        "{text}"
    );
    cluster.members[0].start();
    tab.wait_for_text("The member is healthy").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a change of users or members does something else than its confirmation says, or stops the cluster.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn users_roles_and_members_are_changed_with_a_confirmation() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").start(2).await;
    let ctl = quoratectl(&cluster.endpoints());
    let console = LocalConsole::start(&cluster.endpoints(), &[]);
    let mut tab = browser.tab().await;
    // Members and quoratectl convert JSON with different code.
    for url in [
        address(&cluster.members[0], "access"),
        format!("{}#/access", console.url),
    ] {
        tab.open(&url).await;
        tab.click("header label", "Editing").await;
        tab.click("button", "Add a role…").await;
        confirm(&mut tab, &[("name", "app")], "Add").await;
        tab.click("button", "Add a user…").await;
        confirm(
            &mut tab,
            &[("name", "bob"), ("password", "a"), ("again", "a")],
            "Add",
        )
        .await;
        press(&mut tab, "Password of bob").await;
        confirm(&mut tab, &[("password", "b"), ("again", "b")], "Change").await;
        press(&mut tab, "Grant a role to bob").await;
        confirm(&mut tab, &[], "Grant").await;
        tab.wait_for("Boolean(document.querySelector('.granted'))").await;
        press(&mut tab, "Add a permission to app").await;
        tab.wait_for_text("This affects bob at once.").await;
        confirm(&mut tab, &[("type", "WRITE"), ("key", "app/")], "Add").await;
        assert_eq!(ctl.ok(&["user", "get", "bob"]), "User: bob\nRoles: app\n");
        assert_eq!(
            ctl.ok(&["role", "get", "app"]),
            "Role app\nKV Read:\nKV Write:\n\t[app/, app0) (prefix app/)\n"
        );
        for name in ["Revoke this permission from app", "Revoke app from bob"] {
            press(&mut tab, name).await;
            confirm(&mut tab, &[], "Revoke").await;
        }
        assert_eq!(ctl.ok(&["user", "get", "bob"]), "User: bob\nRoles:\n");
        assert_eq!(ctl.ok(&["role", "get", "app"]), "Role app\nKV Read:\nKV Write:\n");
        for name in ["Delete the user bob", "Delete the role app"] {
            press(&mut tab, name).await;
            confirm(&mut tab, &[], "Delete").await;
        }
        assert_eq!(ctl.ok(&["user", "list"]) + &ctl.ok(&["role", "list"]), "");
    }

    tab.click("nav .long", "Overview").await;
    tab.click("button", "Add a member…").await;
    let unused = e2e::reserve_port();
    let peer_url = format!("http://{}", unused.address());
    for (name, value) in [("name", "new"), ("urls", &peer_url), ("role", "voter")] {
        tab.fill(&format!("dialog [name={name}]"), value).await;
    }
    tab.wait_for_text("Afterwards: 3 voters, 2 responding, 2 needed. The next failure stops the cluster.")
        .await;
    tab.fill("dialog [name=role]", "learner").await;
    // Members refuse this until they have been connected for five seconds.
    let add =
        "document.querySelector('dialog .primary')?.click(), document.body.innerText.includes('Copy flags')";
    tab.wait_for(add).await;
    tab.wait_for_text(&format!("new={peer_url}")).await;
    tab.click("dialog button", "Close").await;
    let members = ctl.ok(&["member", "list"]);
    let learner = members.lines().find(|line| line.ends_with("true")).unwrap();
    let id = learner.split(',').next().unwrap();
    press(&mut tab, &format!("Promote {id}")).await;
    tab.wait_for_text("Start it first. A learner must catch up").await;
    press(&mut tab, "Close").await;
    press(&mut tab, &format!("Remove {id}")).await;
    confirm(&mut tab, &[], "Remove").await;
    assert_eq!(ctl.ok(&["member", "list"]).lines().count(), 2);

    // Without a quorum, a login with a password shows the overview, and nothing else.
    for command in [
        "user add root:word",
        "user add ada:lovelace",
        "user grant-role root root",
        "auth enable",
    ] {
        quoratectl(&cluster.endpoints()[..1]).ok(&command.split(' ').collect::<Vec<_>>());
    }
    cluster.members[1].kill();
    tab.open(&address(&cluster.members[0], "overview")).await;
    log_in(&mut tab, "lovelace").await;
    tab.wait_for_text("There is no leader: 1 of 2").await;
    tab.click("header label", "Editing").await;
    press(&mut tab, "Remove m1").await;
    tab.wait_for_text("Members cannot be changed without a quorum")
        .await;
    tab.wait_for("document.querySelector('dialog .primary').disabled")
        .await;
    press(&mut tab, "Close").await;
    tab.click("nav .long", "Keys").await;
    tab.wait_for_text("This needs a quorum").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}
