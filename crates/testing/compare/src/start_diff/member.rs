//! Runs one case with one product.

use crate::start_diff::{Case, Outcome, probe};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use test_support::process::{Process, ReservedPort, reserve_port};

/// The programs of etcd or of Quorate.
pub struct Product {
    /// The server.
    pub server: PathBuf,
    /// The command line tool.
    pub tool: PathBuf,
}

/// Starts a program in `dir`, with no other environment than `variables`.
pub(crate) fn spawn(
    program: &Path,
    dir: &Path,
    log: &str,
    args: impl Iterator<Item = String>,
    variables: &[(String, String)],
) -> Process {
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs(variables.iter().cloned())
        .current_dir(dir)
        .args(args);
    Process::start(&mut command, dir.join(log))
        .unwrap_or_else(|error| panic!("{}: {error}", program.display()))
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    listener.set_nonblocking(true).expect("an option");
    let url = format!("https://{}", listener.local_addr().expect("it is bound"));
    (listener, url)
}

/// Returns the steps of a case that succeed with a product.
pub fn observe(product: &Product, case: &Case) -> Outcome {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, content) in &case.files {
        std::fs::write(dir.path().join(name), content).expect("a file");
    }
    let reserved = [(); 3].map(|()| reserve_port());
    let [plain, client, peer] = reserved.each_ref().map(ReservedPort::address);
    let common = format!(
        "--data-dir=data --unsafe-no-fsync --strict-reconfig-check=false --heartbeat-interval=20 \
         --election-timeout=200 --listen-client-urls=http://{plain} --advertise-client-urls=http://{plain} \
         --listen-peer-urls=http://{peer}"
    );
    // A flag of the case replaces the common one of that name.
    let name = |flag: &str| flag.split('=').next().map(str::to_owned);
    let common = common
        .split(' ')
        .filter(|flag| !case.flags.iter().any(|own| name(own) == name(flag)));
    let flags = common.chain(case.flags.iter().map(String::as_str)).map(|flag| {
        let flag = flag.replace("{plain}", &plain.to_string());
        flag.replace("{client}", &client.to_string())
            .replace("{peer}", &peer.to_string())
    });
    let mut member = spawn(&product.server, dir.path(), "member.log", flags, &[]);
    let is_healthy =
        || probe::get(probe::with_timeout(TcpStream::connect(plain).ok()?), "/health").then_some(());
    let has_started = member.wait_for(is_healthy).is_some();
    let run_tool = |flags: &[String], rest: String| {
        let rest = format!("--dial-timeout=100s --command-timeout=100s {rest}");
        let args = flags.iter().cloned().chain(rest.split(' ').map(str::to_owned));
        spawn(&product.tool, dir.path(), "tool.log", args, &[])
    };
    let mut steps = vec![("start", has_started)];
    if let Some(identity) = &case.identity {
        if has_started {
            steps.push(("client", identity.is_admitted(client, &rustls::version::TLS13)));
            steps.push((
                "client with TLS 1.2",
                identity.is_admitted(client, &rustls::version::TLS12),
            ));
            steps.push((
                "incoming peer",
                identity.is_admitted(peer, &rustls::version::TLS13),
            ));
            let (listener, url) = listen();
            // Not through the JSON gateway: etcd's may connect to the TLS port, with the certificate under test.
            let _adding = run_tool(
                &[],
                format!("--endpoints=http://{plain} member add b --learner --peer-urls={url}"),
            );
            let (stream, _) = member
                .wait_for(|| listener.accept().ok())
                .expect("the member keeps running");
            steps.push(("outgoing peer", identity.is_trusted_by(stream)));
        }
        drop(member);
        let (listener, url) = listen();
        let mut tool = run_tool(&case.tool_flags, format!("--endpoints={url} get a"));
        let accepted = tool.wait_for(|| listener.accept().ok());
        steps.push((
            "tool",
            accepted.is_some_and(|(stream, _)| identity.is_trusted_by(stream)),
        ));
    }
    steps
        .into_iter()
        .filter_map(|(step, succeeded)| succeeded.then_some(step))
        .collect()
}
