//! Clusters with TLS: accepted and rejected certificates, error messages, and reload of certificate files.

use e2e::{Authority, Cluster, Identity, Member, Setup, TcpProxy, eventually};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a client. Returns whether it succeeded, and its output.
fn run(binary: impl Into<PathBuf>, args: &[String]) -> (bool, String) {
    let binary = binary.into();
    let output = Command::new(&binary).args(args).output();
    let output = output.unwrap_or_else(|error| panic!("{}: {error}", binary.display()));
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

fn words<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    words.into_iter().map(str::to_owned).collect()
}

/// Endpoints and TLS flags of a command line client.
struct CliClient {
    endpoints: String,
    flags: Vec<String>,
}

impl CliClient {
    fn new(endpoints: &[String], authority: &Authority, identity: Option<&Identity>) -> CliClient {
        let mut flags = vec![format!("--cacert={}", authority.file())];
        flags.extend(identity.into_iter().flat_map(Identity::flags));
        CliClient {
            endpoints: endpoints.join(","),
            flags,
        }
    }

    fn with(&self, binary: impl Into<PathBuf>, args: &[&str]) -> (bool, String) {
        let mut all = vec![format!("--endpoints={}", self.endpoints)];
        all.extend(self.flags.iter().cloned());
        all.extend(words(args.iter().copied()));
        run(binary, &all)
    }

    /// Runs quoratectl. Panics if it fails.
    fn ok(&self, args: &[&str]) -> String {
        let (success, text) = self.with(quoratectl(), args);
        assert!(success, "{args:?}: {text}");
        text
    }

    async fn eventually_ok(&self, args: &[&str]) -> String {
        eventually(TIMEOUT, async || {
            let (success, text) = self.with(quoratectl(), args);
            anyhow::ensure!(success, "{args:?}: {text}");
            Ok(text)
        })
        .await
    }

    async fn refused(&self, because: &str) {
        let (success, text) = self.with(quoratectl(), &["--command-timeout=2s", "get", "a"]);
        assert!(
            !success && text.contains(because),
            "output lacks {because:?}: {text:?}"
        );
    }
}

fn quoratectl() -> PathBuf {
    match std::env::var_os("QUORATECTL_BIN") {
        Some(path) => path.into(),
        None => e2e::server_binary().with_file_name("quoratectl"),
    }
}

fn curl(args: &[&str]) -> (bool, String) {
    run(
        "curl",
        &words(
            ["-sS", "--max-time", "10"]
                .into_iter()
                .chain(args.iter().copied()),
        ),
    )
}

/// Returns options for mutual TLS, for clients and peers, with certificates of one authority.
fn mutual(authority: &Authority) -> Setup {
    let server = authority.issue("server", 1);
    let mut setup = Setup::default().secure(true, true);
    for prefix in ["", "peer-"] {
        setup = setup
            .flag(&format!("--{prefix}cert-file={}", server.certificate))
            .flag(&format!("--{prefix}key-file={}", server.key))
            .flag(&format!("--{prefix}trusted-ca-file={}", authority.file()));
    }
    setup.flag("--client-cert-auth").flag("--peer-client-cert-auth")
}

async fn logged(member: &Member, text: &str) {
    eventually(TIMEOUT, async || {
        anyhow::ensure!(
            member.log().contains(text),
            "{text:?} is not in the log of {}",
            member.name
        );
        Ok(())
    })
    .await;
}

/// Catches functions that do not work over TLS: elections, writes through followers, forwarded keep-alives, snapshots,
/// and adding and promoting a member.
#[prerequisites::needs("etcdctl")]
#[tokio::test(flavor = "multi_thread")]
async fn cluster_works_with_mutual_tls() {
    let authority = Authority::new();
    let setup = mutual(&authority)
        .flag("--snapshot-count=50")
        .flag("--snapshot-catchup-entries=10");
    let mut cluster = setup.launch(3);
    let ada = authority.issue("ada", 2);
    let caller = CliClient::new(&cluster.endpoints(), &authority, Some(&ada));
    caller.eventually_ok(&["endpoint", "health"]).await;

    assert_eq!(caller.with("etcdctl", &["put", "a", "1"]), (true, "OK\n".into()));
    assert_eq!(caller.ok(&["get", "a"]), "a\n1\n");
    let base = cluster.members[0].endpoint();
    let with_files = [
        "--cacert",
        &authority.file(),
        "--cert",
        &ada.certificate,
        "--key",
        &ada.key,
    ];
    let get = |args: &[&str]| curl(&[&with_files, args].concat());
    for version in ["--http1.1", "--http2"] {
        let (_, health) = get(&[version, &format!("{base}/health")]);
        assert_eq!(health, r#"{"health":"true","reason":""}"#, "{version}");
    }
    assert!(
        get(&[&format!("{base}/metrics")])
            .1
            .contains("etcd_server_has_leader 1")
    );
    let range = get(&[&format!("{base}/v3/kv/range"), "-d", r#"{"key":"YQ=="}"#]).1;
    assert!(range.contains(r#""value":"MQ==""#), "{range}");

    for member in &cluster.members {
        let one = CliClient::new(&[member.endpoint()], &authority, Some(&ada));
        one.ok(&["put", "through", &member.name]);
        let lease = one.ok(&["lease", "grant", "600"]);
        let lease = lease.split(' ').nth(1).expect("an id").to_owned();
        assert!(
            one.ok(&["lease", "keep-alive", "--once", &lease])
                .contains("keepalived")
        );
    }

    cluster.members[2].stop().await;
    let others = CliClient::new(&cluster.endpoints()[..2], &authority, Some(&ada));
    for n in 0..120 {
        others.eventually_ok(&["put", &format!("n/{n}"), "x"]).await;
    }
    cluster.members[2].start();
    logged(&cluster.members[2], "ready to serve client requests").await;
    let third = CliClient::new(&cluster.endpoints()[2..], &authority, Some(&ada));
    assert_eq!(
        third.eventually_ok(&["get", "n/119", "--print-value-only"]).await,
        "x\n"
    );

    let mut known: Vec<String> = cluster
        .members
        .iter()
        .map(|member| format!("{}={}", member.name, member.peer_url()))
        .collect();
    let new = cluster.prepare_member(|member| {
        known.push(format!("{}={}", member.name, member.peer_url()));
        known.join(",")
    });
    let url = format!("--peer-urls={}", cluster.members[new].peer_url());
    let added = caller
        .eventually_ok(&["member", "add", "m3", "--learner", &url])
        .await;
    let id = added.split_whitespace().nth(1).expect("an id").to_owned();
    cluster.members[new].start();
    caller.eventually_ok(&["member", "promote", &id]).await;
    let all = CliClient::new(&cluster.endpoints(), &authority, Some(&ada));
    all.eventually_ok(&["endpoint", "health"]).await;
    let hashes = all.ok(&["endpoint", "hashkv"]);
    let hash = |line: &str| line.split(", ").nth(1).map(str::to_owned);
    let first = hashes.lines().next().and_then(hash);
    assert!(
        first.is_some() && hashes.lines().all(|line| hash(line) == first),
        "{hashes}"
    );
}

/// Catches invalid client certificates that are accepted, or rejected without the cause in the TLS alert and the log.
#[prerequisites::needs("etcdctl")]
#[tokio::test(flavor = "multi_thread")]
async fn invalid_client_certificates_are_rejected_with_cause() {
    let authority = Authority::new();
    let list = authority.revoke(&[13]);
    let setup = mutual(&authority).flag(&format!("--client-crl-file={list}"));
    let cluster = setup.launch(1);
    let member = &cluster.members[0];
    let endpoints = cluster.endpoints();
    let ada = authority.issue("ada", 2);
    let caller = |identity| CliClient::new(&endpoints, &authority, identity);
    caller(Some(&ada)).eventually_ok(&["put", "a", "1"]).await;

    let elsewhere = Authority::new();
    let foreign = elsewhere.issue("foreign", 2);
    let expired = authority.issue_expired("old");
    let revoked = authority.issue("eve", 13);
    for (identity, told, noted) in [
        (
            None,
            "CertificateRequired",
            "tls: client didn't provide a certificate",
        ),
        (
            Some(&foreign),
            "DecryptError",
            "x509: certificate signed by unknown authority",
        ),
        (
            Some(&expired),
            "CertificateExpired",
            "x509: certificate has expired or is not yet valid",
        ),
        (
            Some(&revoked),
            "CertificateRevoked",
            "transport: certificate revoked (common name eve, serial number 0d)",
        ),
    ] {
        caller(identity).refused(told).await;
        logged(member, noted).await;
        let (success, text) = caller(identity).with("etcdctl", &["--command-timeout=1s", "get", "a"]);
        assert!(!success, "{text}");
    }
    logged(member, "rejected connection on client endpoint").await;
    let (_, text) = curl(&[&format!("http://127.0.0.1:{}/health", member.client_port)]);
    assert!(!text.contains("true"), "served without TLS: {text}");
    logged(member, "tls: first record does not look like a TLS handshake").await;

    let (_, text) = curl(&["-k", &format!("https://127.0.0.1:{}/members", member.peer_port)]);
    assert!(!text.contains("peerURLs"), "{text}");
    logged(member, "rejected connection on peer endpoint").await;
    assert_eq!(caller(Some(&ada)).ok(&["get", "a"]), "a\n1\n");
}

#[prerequisites::needs("etcdctl")]
#[tokio::test(flavor = "multi_thread")]
async fn common_name_of_certificate_is_the_user() {
    let authority = Authority::new();
    let cluster = mutual(&authority).launch(1);
    let endpoints = cluster.endpoints();
    let [root, ada, nobody] = ["root", "ada", "nobody"].map(|name| authority.issue(name, 5));
    let caller = |identity| CliClient::new(&endpoints, &authority, Some(identity));
    let as_root = caller(&root);
    as_root.eventually_ok(&["endpoint", "health"]).await;
    for args in [
        &["user", "add", "root", "--no-password"][..],
        &["user", "grant-role", "root", "root"],
        &["user", "add", "ada", "--no-password"],
        &["role", "add", "reader"],
        &[
            "role",
            "grant-permission",
            "reader",
            "readwrite",
            "a/",
            "--prefix",
        ],
        &["user", "grant-role", "ada", "reader"],
        &["auth", "enable"],
    ] {
        as_root.ok(args);
    }
    assert_eq!(caller(&ada).with("etcdctl", &["put", "a/1", "x"]).1, "OK\n");
    caller(&ada).ok(&["get", "a/1"]);
    let (_, text) = caller(&ada).with(quoratectl(), &["put", "b", "x"]);
    assert!(text.contains("permission denied"), "{text}");
    let (success, text) = caller(&nobody).with(quoratectl(), &["get", "a/1"]);
    assert!(!success, "unknown user was accepted: {text}");
    as_root.ok(&["put", "b", "x"]);

    // Browsers send a certificate to any page, so it does not authenticate JSON requests.
    let url = format!("{}/v3/kv/range", endpoints[0]);
    let (_, text) = curl(&[
        "--cacert",
        &authority.file(),
        "--cert",
        &root.certificate,
        "--key",
        &root.key,
        &url,
        "-d",
        r#"{"key":"YQ=="}"#,
    ]);
    assert!(
        text.contains("CommonName of client sending a request against gateway"),
        "{text}"
    );
}

/// Catches certificates, CA files or revocation lists that are not reloaded, for clients or for peers.
#[tokio::test(flavor = "multi_thread")]
async fn certificate_files_are_reloaded() {
    let authority = Authority::new();
    let list = authority.revoke(&[]);
    let setup = mutual(&authority)
        .flag(&format!("--client-crl-file={list}"))
        .flag(&format!("--peer-crl-file={list}"));
    let mut cluster = setup.launch(3);
    let endpoints = cluster.endpoints();
    let ada = authority.issue("ada", 2);
    let caller = CliClient::new(&endpoints, &authority, Some(&ada));
    caller.eventually_ok(&["put", "a", "1"]).await;

    // Trust a second authority, then switch members and clients to it.
    let next = Authority::new();
    let both =
        [&authority, &next].map(|authority| std::fs::read_to_string(authority.file()).expect("a file"));
    std::fs::write(authority.file(), both.concat()).expect("a file");
    let bob = next.issue("bob", 3);
    CliClient::new(&endpoints, &authority, Some(&bob))
        .eventually_ok(&["get", "a"])
        .await;
    let server = next.issue("server", 4);
    for (new, old) in [(&server.key, "server.key"), (&server.certificate, "server.pem")] {
        std::fs::rename(new, authority.path(old)).expect("a file");
    }
    std::fs::write(authority.file(), &both[1]).expect("a file");
    // Only the new authority is trusted, so the member must present its new certificate.
    let caller = CliClient::new(&endpoints, &next, Some(&bob));
    caller.eventually_ok(&["put", "a", "2"]).await;
    cluster.members[1].kill();
    cluster.members[1].start();
    let restarted = CliClient::new(&endpoints[1..2], &next, Some(&bob));
    restarted.eventually_ok(&["endpoint", "health"]).await;
    CliClient::new(&endpoints, &next, Some(&ada)).refused("").await;

    let revoked = next.revoke(&[3]);
    std::fs::rename(revoked, &list).expect("a file");
    caller.refused("CertificateRevoked").await;
}

/// Catches a generated certificate that switches off the check of clients.
#[tokio::test(flavor = "multi_thread")]
async fn auto_tls_checks_clients_against_the_ca() {
    let (authority, foreign) = (Authority::new(), Authority::new());
    let setup = Setup::default()
        .secure(true, false)
        .flag("--auto-tls")
        .flag(&format!("--trusted-ca-file={}", authority.file()))
        .flag(&format!("--client-crl-file={}", authority.revoke(&[3])));
    let cluster = setup.launch(1);
    let caller = |identity: Option<Identity>| {
        let mut flags = words(["--insecure-skip-tls-verify"]);
        flags.extend(identity.iter().flat_map(Identity::flags));
        let endpoints = cluster.endpoints().join(",");
        CliClient { endpoints, flags }
    };
    caller(Some(authority.issue("ada", 2)))
        .eventually_ok(&["put", "a", "1"])
        .await;
    caller(None).refused("CertificateRequired").await;
    caller(Some(authority.issue("eve", 3)))
        .refused("CertificateRevoked")
        .await;
    caller(Some(foreign.issue("ada", 2))).refused("alert").await;
}

#[prerequisites::needs("etcdctl")]
#[tokio::test(flavor = "multi_thread")]
async fn auto_tls_generates_certificates() {
    let setup = Setup::default()
        .secure(true, true)
        .flag("--auto-tls")
        .flag("--peer-auto-tls");
    let mut cluster = setup.launch(3);
    let caller = CliClient {
        endpoints: cluster.endpoints().join(","),
        flags: words(["--insecure-skip-tls-verify"]),
    };
    caller.eventually_ok(&["endpoint", "health"]).await;
    // etcdctl treats https endpoints without certificate files as insecure unless this flag is false.
    let put = caller.with("etcdctl", &["--insecure-transport=false", "put", "a", "1"]);
    assert_eq!(put.1, "OK\n");
    let shown =
        |member: &Member| std::fs::read(member.data_dir().join("fixtures/client/cert.pem")).expect("a file");
    let before = shown(&cluster.members[0]);
    assert!(
        cluster.members[0]
            .data_dir()
            .join("fixtures/peer/key.pem")
            .exists()
    );
    // Clients can also trust the generated certificate as an authority.
    let (_, health) = curl(&[
        "--cacert",
        &cluster.members[0]
            .data_dir()
            .join("fixtures/client/cert.pem")
            .display()
            .to_string(),
        &format!("{}/health", cluster.members[0].endpoint()),
    ]);
    assert!(health.contains(r#""health":"true""#), "{health}");
    cluster.members[0].stop().await;
    cluster.members[0].start();
    caller.eventually_ok(&["endpoint", "health"]).await;
    assert_eq!(
        shown(&cluster.members[0]),
        before,
        "the certificate is created only once"
    );
}

/// Catches idle connections that keep members from connecting.
#[tokio::test(flavor = "multi_thread")]
async fn idle_tls_connections_do_not_block_members() {
    let authority = Authority::new();
    let mut cluster = mutual(&authority).launch(3);
    let ada = authority.issue("ada", 2);
    let caller = CliClient::new(&cluster.endpoints(), &authority, Some(&ada));
    caller.eventually_ok(&["endpoint", "health"]).await;
    let mut silent = Vec::new();
    for member in &cluster.members[1..] {
        for port in [member.peer_port, member.client_port] {
            silent.extend((0..300).map(|_| TcpStream::connect(("127.0.0.1", port)).expect("accepted")));
        }
    }
    cluster.members[0].kill();
    cluster.members[0].start();
    caller.eventually_ok(&["endpoint", "health"]).await;
    caller.ok(&["put", "a", "1"]);
    drop(silent);
}

/// http and https URLs may share a port, and HTTP may have its own port.
#[tokio::test(flavor = "multi_thread")]
async fn http_and_https_share_a_port() {
    let authority = Authority::new();
    let server = authority.issue("server", 1);
    let port = |_| {
        std::net::TcpListener::bind("127.0.0.1:0")
            .expect("a port")
            .local_addr()
            .expect("bound")
            .port()
    };
    let [grpc, http, metrics, peer] = [0; 4].map(port);
    let dir = authority.path("data");
    let mut member = Command::new(e2e::server_binary())
        .args([
            format!("--data-dir={dir}"),
            format!("--listen-client-urls=http://127.0.0.1:{grpc},https://127.0.0.1:{grpc}"),
            format!("--advertise-client-urls=https://127.0.0.1:{grpc}"),
            format!(
                "--listen-client-http-urls=https://127.0.0.1:{http},unixs://{}",
                authority.path("http.sock")
            ),
            format!("--listen-metrics-urls=https://127.0.0.1:{metrics}"),
            format!("--listen-peer-urls=http://127.0.0.1:{peer}"),
            format!("--initial-advertise-peer-urls=http://127.0.0.1:{peer}"),
            format!("--cert-file={}", server.certificate),
            format!("--key-file={}", server.key),
        ])
        .stdout(std::fs::File::create(authority.path("log")).expect("a log"))
        .stderr(std::fs::File::create(authority.path("log2")).expect("a log"))
        .spawn()
        .expect("it starts");
    let secure = CliClient::new(&[format!("https://127.0.0.1:{grpc}")], &authority, None);
    secure.eventually_ok(&["put", "a", "1"]).await;
    let plain = CliClient {
        endpoints: format!("http://127.0.0.1:{grpc}"),
        flags: Vec::new(),
    };
    assert_eq!(plain.ok(&["get", "a"]), "a\n1\n");
    for place in [
        format!("https://127.0.0.1:{http}"),
        format!("https://127.0.0.1:{metrics}"),
    ] {
        let (_, health) = curl(&["--cacert", &authority.file(), &format!("{place}/health")]);
        assert!(health.contains(r#""health":"true""#), "{place}: {health}");
    }
    let (_, health) = curl(&[
        "--cacert",
        &authority.file(),
        "--unix-socket",
        &authority.path("http.sock"),
        "https://localhost/health",
    ]);
    assert!(health.contains(r#""health":"true""#), "{health}");
    let (_, refused) = curl(&[
        "--cacert",
        &authority.file(),
        &format!("https://127.0.0.1:{grpc}/health"),
    ]);
    assert!(
        !refused.contains("health"),
        "HTTP was served on the gRPC port: {refused}"
    );
    member.kill().expect("it runs");
    member.wait().expect("it ran");
}

/// Catches peer certificates with a disallowed name that are accepted, or rejected without a log message.
#[tokio::test(flavor = "multi_thread")]
async fn peer_with_disallowed_name_is_rejected() {
    let authority = Authority::new();
    let mut setup = Setup::default()
        .secure(false, true)
        .flag("--peer-client-cert-auth")
        .flag("--unsafe-allow=partial-bootstrap")
        .flag(&format!("--peer-trusted-ca-file={}", authority.file()));
    for (member, name) in ["inside", "inside", "outside"].into_iter().enumerate() {
        let identity = authority.issue(name, 1);
        setup = setup
            .own_flag(member, &format!("--peer-cert-file={}", identity.certificate))
            .own_flag(member, &format!("--peer-key-file={}", identity.key))
            .own_flag(member, &format!("--peer-cert-allowed-cn={name},other"));
    }
    let cluster: Cluster = setup.launch(3);
    cluster.wait_serving(0).await;
    cluster.wait_serving(1).await;
    logged(&cluster.members[2], "remote error: tls: bad certificate").await;
    logged(&cluster.members[0], "client certificate authentication failed").await;
    assert!(
        !cluster.members[2]
            .log()
            .contains("ready to serve client requests")
    );
}

#[test]
fn contradictory_tls_flags_are_rejected_with_etcd_errors() {
    let refusal = |args: &[&str]| {
        let outcome = Member::run_to_end(args);
        assert_eq!(outcome.status.code(), Some(1), "{}", outcome.output);
        outcome.output
    };
    let text = refusal(&[
        "--listen-client-urls=https://127.0.0.1:0",
        "--advertise-client-urls=https://127.0.0.1:0",
    ]);
    assert!(
        text.contains("TLS key/cert (--cert-file, --key-file) must be provided for client url"),
        "{text}"
    );
    let text = refusal(&["--listen-metrics-urls=https://127.0.0.1:0"]);
    assert!(text.contains("must be provided for metrics secure url"), "{text}");
    let text = refusal(&["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"]);
    assert!(
        text.contains("min version (TLS1.3) is greater than max version (TLS1.2)"),
        "{text}"
    );
    let text = refusal(&["--cipher-suites=TLS_RSA_WITH_ROT13"]);
    assert!(text.contains("unexpected TLS cipher suite"), "{text}");
}

/// Catches a warning that strangers can cause, that tells them a client's name, or that outlasts the renewal.
#[prerequisites::needs("curl")]
#[tokio::test(flavor = "multi_thread")]
async fn a_member_warns_before_the_certificate_of_a_client_expires() {
    const PROBLEM: &str = "quorate_problem{kind=\"client_certificate_expires\"}";
    let authority = Authority::new();
    let cluster = mutual(&authority).launch(1);
    let client = |identity| CliClient::new(&cluster.endpoints(), &authority, Some(&identity));
    let observer = authority.issue("observer", 2);
    let url = format!("{}/metrics", cluster.members[0].endpoint());
    let (ca, certificate, key) = (authority.file(), &observer.certificate, &observer.key);
    let scrape = || curl(&["--cacert", &ca, "--cert", certificate, "--key", key, &url]).1;
    let first_expiry = || -> i64 {
        let (text, name) = (
            scrape(),
            "quorate_tls_client_certificate_not_after_timestamp_seconds ",
        );
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        value.expect(&text).parse().unwrap()
    };
    let expect_problem = async |value: u8| {
        eventually(TIMEOUT, async || {
            anyhow::ensure!(scrape().contains(&format!("{PROBLEM} {value}")), "not {value}");
            Ok(())
        })
        .await
    };
    expect_problem(0).await;
    let distant = first_expiry();
    let strangers = Authority::new();
    let (is_served, text) = client(strangers.issue_expiring("mallory")).with(quoratectl(), &["get", "a"]);
    assert!(!is_served, "{text}");
    assert_eq!(first_expiry(), distant);

    client(authority.issue_expiring("nightly"))
        .eventually_ok(&["get", "a"])
        .await;
    expect_problem(1).await;
    assert!(first_expiry() < distant && !scrape().contains("nightly"));
    logged(&cluster.members[0], "certificate needs renewal").await;
    let log = cluster.members[0].log();
    let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("needs renewal")));
    assert!(
        matches!(warnings[..], [line] if line.contains("nightly") && line.contains("127.0.0.1")),
        "{log}"
    );
    let top = client(authority.issue("admin", 3)).ok(&["top"]);
    assert!(
        top.contains("the certificate of a client expires in 23 h"),
        "{top}"
    );

    client(authority.issue("nightly", 4)).ok(&["get", "a"]);
    expect_problem(0).await;
    assert_eq!(first_expiry(), distant);
}

/// Fault: members that are short of CPU time give up every handshake shortly before its end, and never elect a leader.
#[tokio::test(flavor = "multi_thread")]
async fn members_connect_although_their_handshakes_take_seconds() {
    let authority = Authority::new();
    let mut cluster = Setup::default().peer_tls(&authority).prepare(2);
    let mut proxies = Vec::new();
    for member in &cluster.members {
        proxies.push(TcpProxy::start(member.peer_port).await);
    }
    cluster.route_peers_through(&Vec::from_iter(proxies.iter().map(|proxy| proxy.port)));
    cluster.start_all();
    cluster.wait_ready().await;
    cluster.client().await.put("key", "kept", None).await.unwrap();

    for (member, proxy) in cluster.members.iter_mut().zip(&proxies) {
        member.kill();
        proxy.delay_connections(Duration::from_millis(2500));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    let response = cluster.client().await.get("key", None).await.unwrap();
    assert_eq!(response.kvs()[0].value(), b"kept");
}
