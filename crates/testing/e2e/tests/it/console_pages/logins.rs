//! All data of a page belongs to a login.

use super::*;
use crate::ctl::quoratectl;
use e2e::Authority;

/// Records the page's watches in `sockets`.
const TRACK_WATCHES: &str = "void (window.sockets = [], window.WebSocket = class extends WebSocket { \
                             constructor(...all) { super(...all); sockets.push(this); } })";

/// Starts a member on which `ada` has `shop/`, and `root` and `ops` have everything. Authentication is still off.
async fn start(members: usize) -> Cluster {
    let cluster = Setup::default().flag("--bcrypt-cost=4").start(members).await;
    for line in [
        "put shop/open yes",
        "put secrets/db hunter2",
        "user add root:word",
        "user grant-role root root",
        "user add ops:word",
        "user grant-role ops root",
        "user add ada:word --prefix shop/",
    ] {
        run(&cluster, line);
    }
    cluster
}

fn run(cluster: &Cluster, line: &str) {
    let args: Vec<&str> = line.split(' ').chain(["--user=root:word"]).collect();
    quoratectl(&cluster.endpoints()).ok(&args);
}

async fn set_password(cluster: &Cluster, user: &str, password: &str) {
    let root = etcd_client::ConnectOptions::new().with_user("root", "word");
    let mut root = Client::connect(cluster.endpoints(), Some(root)).await.unwrap();
    root.user_change_password(user, password).await.unwrap();
}

async fn log_in_as(tab: &mut Tab, user: &str, password: &str) {
    tab.fill("input[name=user]", user).await;
    tab.fill("input[name=password]", password).await;
    tab.click("dialog button", "Log in").await;
    tab.wait_for_text(&format!("Log out {user}")).await;
}

/// Asserts that no element has the text, hidden or not, and that editing is off.
async fn assert_gone(tab: &mut Tab, text: &str) {
    let texts = "document.body.textContent + [...document.querySelectorAll('input, textarea')].map(({ value }) => value)";
    let page = tab.eval(texts).await.unwrap().to_string();
    assert!(!page.contains(text), "{page}");
    assert_eq!(
        tab.eval("document.querySelector('.switch input').checked")
            .await
            .unwrap(),
        false
    );
}

/// Fault: what the page has read while authentication was off stays for the first user.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_first_login_discards_earlier_data() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = start(1).await;
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/secrets/db")).await;
    tab.wait_for_text("hunter2").await;
    tab.click("nav .long", "Access").await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Turn on authentication…").await;
    tab.click("dialog button", "Turn on").await;
    log_in_as(&mut tab, "ada", "word").await;
    wait_for_all(&mut tab, "td strong", &["ada", "ada"]).await;
    assert_gone(&mut tab, "ops").await;
    tab.click("header label", "Editing").await;
    tab.wait_for_text("Editing is on").await;
    wait_for_all(&mut tab, "main button", &["Refresh"]).await;

    tab.click("nav .long", "Keys").await;
    wait_for_all(&mut tab, ".row-name", &["shop/"]).await;
    tab.click("button", "Live").await;
    tab.wait_for_text("Open a prefix that you can read").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: after a rejected token, the page keeps its values, watches or drafts for the next user, or loses the draft of
/// the same one.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn only_the_same_user_gets_the_draft_back() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = start(1).await;
    run(&cluster, "auth enable");
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "keys/secrets/db")).await;
    tab.wait_for_text("Enter your username").await;
    tab.eval(TRACK_WATCHES).await.unwrap();
    log_in_as(&mut tab, "ops", "word").await;
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "hunter3").await;
    for (password, next) in [("second", "ops"), ("third", "ada")] {
        set_password(&cluster, "ops", password).await;
        tab.wait_for_text("Your login has expired").await;
        tab.press("Escape", "").await;
        tab.wait_for("!document.querySelector('dialog')").await;
        assert_gone(&mut tab, "hunter").await;
        assert_gone(&mut tab, "secrets").await;
        tab.wait_for(
            "sockets.length > 0 && sockets.every(({ readyState }) => readyState === WebSocket.CLOSED)",
        )
        .await;
        tab.click("header button", "Log in").await;
        if next == "ops" {
            log_in_as(&mut tab, next, password).await;
            tab.wait_for("document.querySelector('textarea')?.value === 'hunter3'")
                .await;
        }
    }
    log_in_as(&mut tab, "ada", "word").await;
    tab.wait_for_text("You do not have permission").await;
    assert_gone(&mut tab, "hunter").await;

    // A draft outlasts the loss of the permission, so that it can be copied.
    tab.eval("location.hash = '#/keys/shop/open'").await.unwrap();
    tab.click("header label", "Editing").await;
    tab.click("button", "Edit").await;
    tab.fill("textarea", "mine").await;
    run(&cluster, "user revoke-role ada ada");
    tab.wait_for_text("You do not have permission").await;
    tab.click("button", "Save").await;
    tab.wait_for_text("Not saved: etcdserver: permission denied")
        .await;
    tab.wait_for("document.querySelector('textarea').value === 'mine'")
        .await;

    tab.eval("void (window.confirm = () => true)").await.unwrap();
    tab.click("header button", "Log out ada").await;
    tab.wait_for_text("Enter your username").await;
    assert_gone(&mut tab, "mine").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: a page keeps its error after a login, or asks twice for a password that cannot help without a quorum.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn one_login_is_enough() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut cluster = start(2).await;
    run(&cluster, "auth enable");
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "services")).await;
    tab.wait_for_text("Enter your username").await;
    tab.press("Escape", "").await;
    tab.wait_for("!document.querySelector('dialog')").await;
    tab.click("header button", "Log in").await;
    log_in_as(&mut tab, "ada", "word").await;
    tab.wait_for_text("No live instances").await;

    cluster.members[1].kill();
    tab.open(&address(&cluster.members[0], "locks")).await;
    log_in_as(&mut tab, "ada", "word").await;
    tab.wait_for_text("This needs a quorum").await;
}

/// Fault: opening the console before the login puts warnings about rejected calls into the events.
///
/// The page waits only a second to learn that a login is needed, which a browser on a busy machine can miss.
#[needs(chromium, exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn the_login_form_needs_no_rejected_call() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = start(1).await;
    run(&cluster, "auth enable");
    let mut tab = browser.tab().await;
    for page in PAGES {
        tab.open(&address(&cluster.members[0], page)).await;
        tab.wait_for_text("Enter your username").await;
    }
    log_in_as(&mut tab, "root", "word").await;
    tab.wait_for_text("Elected leader").await;
    assert_gone(&mut tab, "Rejected a call").await;
    assert_eq!(tab.errors, Vec::<String>::new());
}

/// Fault: the page offers a change of a user that can't work, or the member reports success for it.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_a_password_gets_none() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = start(1).await;
    run(&cluster, "user add shop --no-password");
    let refusal = cluster
        .client()
        .await
        .user_change_password("shop", "word")
        .await
        .unwrap_err();
    assert!(
        refusal.to_string().contains("added without a password"),
        "{refusal}"
    );
    let console = LocalConsole::start(&cluster.endpoints(), &[]);
    let mut tab = browser.tab().await;
    for url in [
        address(&cluster.members[0], "access"),
        format!("{}#/access", console.url),
    ] {
        tab.open(&url).await;
        tab.click("header label", "Editing").await;
        wait_for_match(&mut tab, "tr", "^shop certificate only – Grant… Delete…$").await;
        wait_for_match(&mut tab, "tr", "^ada ada Grant… Password… Delete…$").await;
    }
    tab.click("button", "Add a role…").await;
    tab.fill("dialog [name=name]", "ada ").await;
    tab.wait_for_text("The name begins or ends with white space")
        .await;
}

/// Fault: under `quoratectl console`, a link has the secret, or the page keeps its data and keeps trying an old password.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_login_of_quoratectl_stays_private_and_can_end() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = start(1).await;
    run(&cluster, "auth enable");
    let console = LocalConsole::start(&cluster.endpoints(), &["--user=ops:word"]);
    let mut tab = browser.tab().await;
    tab.open(&format!("{}#/keys/secrets/db", console.url)).await;
    tab.wait_for_text("hunter2").await;
    let links = "[location, ...document.links].map(({ href }) => href).join(' ')";
    let links = tab.eval(links).await.unwrap();
    let links = links.as_str().unwrap();
    assert!(!links.contains(console.url.split('/').nth(3).unwrap()), "{links}");
    let link = links.split(' ').next().unwrap();
    tab.open(link).await;
    tab.wait_for_text("hunter2").await;
    // Another origin has its own storage, like another browser.
    let mut other = browser.tab().await;
    other.open(&link.replace("127.0.0.1", "localhost")).await;
    other.wait_for_text("Open the whole address").await;
    drop(other);

    let mut tab = browser.tab().await;
    tab.open(link).await;
    tab.wait_for_text("hunter2").await;
    set_password(&cluster, "ops", "second").await;
    tab.wait_for_text("again with a valid --user").await;
    assert_gone(&mut tab, "hunter").await;
    let count = "void (window.requests = 0, window.fetch = () => (requests++, new Promise(() => {})))";
    tab.eval(count).await.unwrap();
    tab.click("nav .long", "Overview").await;
    wait_for_all(&mut tab, "h1", &["Overview"]).await;
    assert_eq!(tab.eval("requests").await.unwrap(), 0);
}

/// Fault: a user who logs in with a certificate can't see their own name and roles.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_user_sees_their_roles() {
    let browser = Browser::start().expect("Chromium is installed");
    let authority = Authority::new();
    let (server, shop) = (authority.issue("server", 1), authority.issue("shop", 2));
    let cluster = Setup::default()
        .secure(true, false)
        .flag(&format!("--cert-file={}", server.certificate))
        .flag(&format!("--key-file={}", server.key))
        .flag(&format!("--trusted-ca-file={}", authority.file()))
        .flag("--client-cert-auth")
        .launch(1);
    let (trusted, [cert, key]) = (format!("--cacert={}", authority.file()), shop.flags());
    let flags = [&*trusted, &*cert, &*key];
    let ctl = quoratectl(&cluster.endpoints());
    for line in [
        "put shop/open yes",
        "user add root --no-password",
        "user add shop --no-password --prefix shop/",
        "auth enable",
    ] {
        let args: Vec<&str> = flags.into_iter().chain(line.split(' ')).collect();
        e2e::eventually(Duration::from_secs(60), async || {
            let (success, text) = ctl.run(&args, "");
            anyhow::ensure!(success, "{text}");
            Ok(())
        })
        .await;
    }
    let console = LocalConsole::start(&cluster.endpoints(), &flags);
    let mut tab = browser.tab().await;
    tab.open(&format!("{}#/access", console.url)).await;
    wait_for_match(&mut tab, "tr", "^shop read and write shop/…$").await;
    wait_for_all(&mut tab, "header .user", &["shop"]).await;
}

/// Fault: a waiter is called the holder, because the user can't see the key that it waits for.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn a_partly_readable_lock_has_no_holder() {
    let browser = Browser::start().expect("Chromium is installed");
    let cluster = start(1).await;
    let mut client = cluster.client().await;
    client.put("job/note", "older", None).await.unwrap();
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let key = format!("job/{lease:x}");
    let leased = etcd_client::PutOptions::new().with_lease(lease);
    client.put(key.clone(), "", Some(leased)).await.unwrap();
    run(&cluster, &format!("role grant-permission ada read {key}"));
    run(&cluster, "auth enable");
    let mut tab = browser.tab().await;
    tab.open(&address(&cluster.members[0], "locks")).await;
    log_in_as(&mut tab, "ada", "word").await;
    tab.wait_for_text("its holder is unknown").await;
    assert_gone(&mut tab, "Held for").await;
}
