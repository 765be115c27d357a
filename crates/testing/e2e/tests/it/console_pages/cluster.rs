//! What the console says about the cluster is true: its events, its load, its locks and its members.

use super::*;

const EVENTS: &str = "[aria-label=Events] tbody tr";

/// Returns the texts of the elements that match a selector. Any white space counts as one space.
async fn texts(tab: &mut Tab, selector: &str) -> Vec<String> {
    let script = format!(
        r"[...document.querySelectorAll({})].map((node) => node.innerText.replace(/\s+/g, ' ').trim())",
        json!(selector)
    );
    serde_json::from_value(tab.eval(&script).await.unwrap()).unwrap()
}

async fn count_events(tab: &mut Tab, part: &str) -> usize {
    let events = texts(tab, EVENTS).await;
    events.iter().filter(|event| event.contains(part)).count()
}

async fn open_for_editing(tab: &mut Tab, member: &Member) {
    tab.open(&address(member, "overview")).await;
    tab.click("header label", "Editing").await;
}

/// Clicks the button with this accessible name.
async fn press(tab: &mut Tab, name: &str) {
    let selector = json!(format!("button[aria-label='{name}']"));
    let script = format!(
        "(() => {{ const found = document.querySelector({selector}); found?.click(); return Boolean(found); }})()"
    );
    tab.wait_for(&script).await;
}

/// Confirms the open dialog until the page has a text. Members refuse changes until they have been connected for five seconds.
async fn confirm_until(tab: &mut Tab, text: &str) {
    let script = format!(
        "document.querySelector('dialog .primary')?.click(), document.body.innerText.includes({})",
        json!(text)
    );
    tab.wait_for(&script).await;
}

/// Fault: a rolling restart looks like crashes and elections, and a frozen member blames the healthy ones.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn events_tell_maintenance_from_failures() {
    let browser = Browser::start().expect("Chromium is installed");
    // A busy machine must not cause elections of its own.
    let mut cluster = Setup::default()
        .flag("--election-timeout=5000")
        .flag("--auto-handover=false")
        .start(3)
        .await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[follower], "events")).await;
    tab.wait_for_text("Elected leader").await;
    let elections = count_events(&mut tab, "Elected leader").await;

    cluster.members[follower].stop().await;
    cluster.members[follower].start();
    tab.wait_for_text("It has not recorded what happened while it was down")
        .await;
    cluster.wait_ready().await;
    cluster.members[leader].stop().await;
    wait_for_match(
        &mut tab,
        EVENTS,
        &format!(r"election m\d Elected leader .* m{leader} handed over"),
    )
    .await;
    assert_eq!(count_events(&mut tab, "Elected leader").await, elections + 1);
    cluster.members[leader].start();
    cluster.wait_ready().await;
    tab.open(&address(&cluster.members[leader], "events")).await;
    wait_for_match(&mut tab, EVENTS, &format!("m{leader} Hands over the leadership")).await;

    let frozen = leader;
    let blamed = count_events(&mut tab, "Does not respond").await;
    tab.open(&address(&cluster.members[follower], "events")).await;
    wait_for_match(&mut tab, EVENTS, &format!("m{frozen} Reachable again")).await;
    cluster.members[frozen].pause();
    // Longer than the time between two polls, so that one is due when it resumes.
    tokio::time::sleep(Duration::from_secs(12)).await;
    cluster.members[frozen].resume();
    for member in [follower, frozen] {
        tab.open(&address(&cluster.members[member], "events")).await;
        wait_for_match(&mut tab, EVENTS, &format!("m{frozen} Was paused or stalled for")).await;
    }
    assert_eq!(count_events(&mut tab, "Does not respond").await, blamed);
}

/// Fault: each compaction for the quota is a warning, with a line on the charts.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn compactions_for_the_quota_are_routine() {
    let browser = Browser::start().expect("Chromium is installed");
    let setup = Setup::default().flag("--quota-backend-bytes=1048576");
    let cluster = setup.flag("--compact-when-full=true").start(1).await;
    let mut client = cluster.client().await;
    let load = tokio::spawn(async move {
        loop {
            let _ = client.put("large", "x".repeat(30_000), None).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "events")).await;
    tab.wait_for("document.body.innerText.split('was compacted').length > 3")
        .await;
    load.abort();
    let discards = count_events(&mut tab, "Discards the oldest history").await;
    assert_eq!(count_events(&mut tab, "compaction m0 Discards").await, discards);
    assert!((1..count_events(&mut tab, "was compacted").await).contains(&discards));
    tab.click("nav .long", "Overview").await;
    wait_for_match(&mut tab, "tbody tr", "m0 Started").await;
    tab.wait_for("!document.body.innerText.includes('was compacted')")
        .await;
}

/// Fault: the page names the wrong client or prefix, or keeps showing keys that were deleted.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn load_ranks_leases_logins_and_keys_without_a_slash() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut client = cluster.client().await;
    for number in 0..40 {
        client.put(format!("session:{number}"), "", None).await.unwrap();
    }
    for _ in 0..5 {
        client.put("config/web/timeout", "1", None).await.unwrap();
        let all = etcd_client::GetOptions::new().with_all_keys();
        client.get("", Some(all)).await.unwrap();
    }
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "load")).await;
    tab.click("button", "Since startup").await;
    let prefixes = "[aria-label='Top prefixes'] td:first-child";
    wait_for_match(&mut tab, prefixes, "^All keys$").await;
    let ranked = texts(&mut tab, prefixes).await;
    assert_eq!(ranked[0], "session:");
    assert!(!ranked[1..].iter().any(|name| name.starts_with("session:")));
    let largest = "[aria-label='Largest prefixes']";
    wait_for_match(&mut tab, largest, "config/ 1 ").await;
    client.delete("config/web/timeout", None).await.unwrap();
    tab.click(&format!("{largest} button"), "Refresh").await;
    wait_for_match(&mut tab, largest, "config/ 0 ").await;

    for name in ["root", "ada"] {
        client.user_add(name, "lovelace", None).await.unwrap();
    }
    client.user_grant_role("root", "root").await.unwrap();
    client.role_add("own").await.unwrap();
    let own = etcd_client::Permission::read("own/").with_prefix();
    client.role_grant_permission("own", own).await.unwrap();
    client.user_grant_role("ada", "own").await.unwrap();
    client.auth_enable().await.unwrap();
    let login = etcd_client::ConnectOptions::new().with_user("ada", "lovelace");
    let mut ada = Client::connect(cluster.endpoints(), Some(login)).await.unwrap();
    for _ in 0..10 {
        let lease = ada.lease_grant(60, None).await.unwrap().id();
        // Opening the stream renews the lease once.
        ada.lease_keep_alive(lease).await.unwrap();
        ada.lease_time_to_live(lease, None).await.unwrap();
    }
    tab.open(&address(&cluster.members[0], "load")).await;
    log_in(&mut tab, "lovelace").await;
    tab.click("button", "Since startup").await;
    // With the two logins.
    wait_for_match(&mut tab, "[aria-label='Top users'] tr", "^ada 32 ").await;
    wait_for_match(&mut tab, largest, "No keys that you can read").await;
    tab.click("nav .long", "Overview").await;
    tab.click("header label", "Editing").await;
    tab.wait_for_text("This needs the root role.").await;
}

/// Fault: instances that are named after their leases get a leader and a Release button, or an election is a service.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn elections_and_services_with_the_same_keys_are_told_apart() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Cluster::start(3).await;
    let mut client = cluster.client().await;
    let lease = client.lease_grant(3000, None).await.unwrap().id();
    client.campaign("boss", "10.0.0.1", lease).await.unwrap();
    let attached = Some(PutOptions::new().with_lease(lease));
    client
        .put(format!("web/{lease:x}"), "10.0.0.1", attached)
        .await
        .unwrap();
    let mut tab = browser.tab().await;
    // The second time, only the other members remember the requests.
    for _ in 0..2 {
        tab.open(&address(&cluster.members[0], "locks")).await;
        wait_for_all(&mut tab, ".lock h2, .lock .badge", &["boss", "Leader"]).await;
        tab.click("nav .long", "Services").await;
        wait_for_all(&mut tab, ".service .page-head", &["web/1 instance"]).await;
        tab.wait_for("!document.body.innerText.includes('boss')").await;
        cluster.members[0].stop().await;
        cluster.members[0].start();
        cluster.wait_ready().await;
    }
    for member in 1..3 {
        cluster.members[member].stop().await;
        cluster.members[member].start();
        cluster.wait_ready().await;
    }
    tab.open(&address(&cluster.members[0], "locks")).await;
    tab.click("header label", "Editing").await;
    wait_for_all(&mut tab, ".lock h2, .lock .badge, .lock button", &["boss", "web"]).await;
    tab.wait_for_text("An election or a service").await;
    tab.click("nav .long", "Services").await;
    wait_for_all(&mut tab, ".service .page-head", &["boss/1 key", "web/1 key"]).await;
}

/// Fault: the leadership cannot be moved, or removing the page's own member looks like a lost quorum.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_leader_hands_over_and_is_removed() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Setup::default().flag("--auto-handover=false").start(3).await;
    let old = cluster.leader().await;
    let new = (old + 1) % 3;
    let mut tab = browser.tab().await;
    // A member that has just started learns the time of the election from the leader, which must therefore still lead.
    let election = format!("m{old} Elected leader");
    tab.open(&address(&cluster.members[new], "events")).await;
    wait_for_match(&mut tab, EVENTS, &election).await;
    open_for_editing(&mut tab, &cluster.members[new]).await;
    press(&mut tab, &format!("Make m{new} the leader")).await;
    tab.wait_for_text(&format!("quoratectl move-leader m{new}")).await;
    tab.click("dialog a", &format!("the console of m{old}")).await;
    tab.wait_for(&format!(
        "location.origin === {}",
        json!(cluster.members[old].endpoint())
    ))
    .await;
    tab.click("header label", "Editing").await;
    press(&mut tab, &format!("Make m{new} the leader")).await;
    tab.click("dialog button", "Move the leadership").await;
    wait_for_match(&mut tab, ".figures", &format!("^Leader m{new} ")).await;
    assert_eq!(cluster.leader().await, new);

    press(&mut tab, &format!("Remove m{old}")).await;
    confirm_until(&mut tab, "This member was removed").await;
    cluster.members[old].wait(Duration::from_secs(60)).await;
    tab.wait_for("!/quorum|not responding/.test(document.body.innerText)")
        .await;
    tab.click(".notice a", &format!("m{new}")).await;
    tab.wait_for(&format!(
        "location.origin === {}",
        json!(cluster.members[new].endpoint())
    ))
    .await;
    tab.click("nav .long", "Events").await;
    wait_for_match(&mut tab, EVENTS, &format!("membership m{old} Was removed")).await;
    wait_for_match(&mut tab, EVENTS, &election).await;
}

/// Fault: the page offers changes that must fail, or prints flags with which the new member does not start.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_starts_with_the_flags_that_the_page_shows() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = Setup::default().flag("--max-learners=2").start(1).await;
    let (unused, new) = (e2e::reserve_port(), cluster.prepare_member(|_| String::new()));
    let learner = Some(etcd_client::MemberAddOptions::new().with_is_learner());
    let mut client = cluster.client_of(0).await;
    client
        .member_add([format!("http://{}", unused.address())], learner)
        .await
        .unwrap();
    let (mut tab, url) = (browser.tab().await, cluster.members[new].peer_url());
    open_for_editing(&mut tab, &cluster.members[0]).await;
    tab.click("button", "Add a member…").await;
    for (name, urls, expected) in [
        ("db 5, east", &*url, "Choose a name without spaces"),
        ("m0", &url, "m0 is a member already"),
        ("m1", "10.0.0.4:2380", "with its scheme and port"),
        ("m1", &cluster.members[0].peer_url(), "member m0 has this one"),
    ] {
        tab.fill("dialog [name=name]", name).await;
        tab.fill("dialog [name=urls]", urls).await;
        wait_for_match(&mut tab, "dialog:has(.primary:disabled)", expected).await;
    }
    tab.fill("dialog [name=urls]", &url).await;
    confirm_until(&mut tab, "Copy flags").await;
    for flag in texts(&mut tab, "dialog code").await[0].split(' ') {
        let name = flag.trim_start_matches('-').split('=').next().unwrap();
        cluster.members[new].replace_flag(name, &[flag.to_owned()]);
    }
    cluster.members[new].start();
    cluster.members[new]
        .wait_for_log("ready to serve client requests")
        .await;

    open_for_editing(&mut tab, &cluster.members[new]).await;
    press(&mut tab, "Promote m1").await;
    wait_for_match(
        &mut tab,
        "dialog:has(.primary:disabled)",
        "m1 is a learner.* the console of m0",
    )
    .await;
    tab.click("dialog button", "Cancel").await;
    tab.click("button", "Show flags…").await;
    wait_for_match(
        &mut tab,
        "dialog code",
        &format!("peer-urls=http://{} ", unused.address()),
    )
    .await;
}

/// Fault: the manual needs a final slash, or its tables lose their headers on a phone.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_manual_is_readable_on_a_phone() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = Cluster::start(1).await;
    let mut tab = browser.tab().await;
    tab.set_screen(390, false).await;
    tab.open(&format!("{}/console/docs", cluster.members[0].endpoint()))
        .await;
    tab.wait_for("document.querySelector('a[href=\"reference/alerts.md\"]')?.click(), document.querySelector('thead')?.offsetHeight > 20").await;
    tab.wait_for("document.documentElement.scrollWidth <= 390").await;
}
