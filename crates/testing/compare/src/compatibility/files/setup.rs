//! The folder of `quorateutl setup`. Its private keys belong to no real cluster.

use crate::compatibility::{Build, TIMEOUT, archive};
use anyhow::{Result, ensure};
use e2e::{Member, Setup, eventually, reserve_port};
use std::path::Path;

/// Name of the folder's archive in a recorded release.
pub const FILE: &str = "setup.tar.gz";
const FOLDER: &str = "quorate-setup";

pub(super) fn record(build: &Build, dir: &Path) -> Result<()> {
    let work = tempfile::tempdir()?;
    // The certificates then last as long as their CA.
    let command = "cluster node1=127.0.0.1 --client shop --days 7300";
    setup(build, &work.path().join(FOLDER), command)?;
    archive::pack(work.path(), FOLDER, &dir.join(FILE))
}

/// Extends the recorded folder with the build, and starts its member. Old and new certificates must work together.
pub async fn check(build: &Build, file: &Path) -> Result<()> {
    let mut cluster = build.prepare(Setup::default(), 1);
    archive::unpack(file, cluster.dir())?;
    let folder = cluster.dir().join(FOLDER);
    let (member, metrics_port) = (&mut cluster.members[0], reserve_port());
    configure(member, &folder, metrics_port.port())?;
    setup(build, &folder, "client billing")?;
    for commands in [&[][..], &["renew node1"]] {
        for command in commands {
            setup(build, &folder, command)?;
        }
        member.kill();
        member.start();
        let put = |client: &str| put(build, member, &folder, client);
        eventually(TIMEOUT, async || put("root")).await;
        put("shop")?;
        put("billing")?;
    }
    let description = folder.join("cluster.yaml");
    let text = std::fs::read_to_string(&description)?;
    std::fs::write(
        description,
        text.replace("\nmembers:\n", "\nmembers:\n  node2: 127.0.0.2\n"),
    )?;
    for name in ["node1", "node2"] {
        let installer = setup(build, &folder, &format!("installer {name}"))?;
        let has_all =
            installer.contains("BEGIN CERTIFICATE") && installer.contains("quota-backend-bytes: 8GiB");
        ensure!(has_all, "{installer}");
    }
    Ok(())
}

fn setup(build: &Build, folder: &Path, command: &str) -> Result<String> {
    let dir = format!("--dir={}", folder.display());
    build.utl(&Vec::from_iter(
        ["setup", &dir].into_iter().chain(command.split(' ')),
    ))
}

/// Gives the member its recorded settings, with free ports and with paths that need no installation.
fn configure(member: &mut Member, folder: &Path, metrics_port: u16) -> Result<()> {
    let (files, work) = (folder.join("members/node1"), folder.with_file_name(""));
    let mut settings = std::fs::read_to_string(files.join("quorate.yaml"))?;
    for (recorded, local) in [
        (":2379\n", format!(":{}\n", member.client_port)),
        (":2380\n", format!(":{}\n", member.peer_port)),
        (":2381\n", format!(":{metrics_port}\n")),
        ("/etc/quorate", files.display().to_string()),
        ("/var/lib/quorate", member.data_dir().display().to_string()),
        ("/var/log/quorate", work.display().to_string()),
    ] {
        settings = settings.replace(recorded, &local);
    }
    member.set_config(&settings);
    Ok(())
}

fn put(build: &Build, member: &Member, folder: &Path, client: &str) -> Result<String> {
    let files = folder.join("clients").join(client);
    let files = files.display();
    build.ctl(&[
        &format!("--endpoints=https://127.0.0.1:{}", member.client_port),
        &format!("--cacert={files}/ca.pem"),
        &format!("--cert={files}/{client}.pem"),
        &format!("--key={files}/{client}.key"),
        "put",
        client,
        "connected",
    ])
}
