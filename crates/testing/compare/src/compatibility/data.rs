//! Data directories, snapshots and continuous backups that a release wrote.
//!
//! All of them have the same sample data. The release itself describes that in `content.txt`, as its clients see it. A
//! later version must return the same description for each of them.

mod content;
mod sample;

use crate::compatibility::build::KEEP_REVISION;
use crate::compatibility::{Build, TIMEOUT, archive};
use anyhow::{Context, Result, bail, ensure};
use e2e::{Cluster, Member, Setup, eventually};
use std::path::Path;

/// The description of the data in a recorded release.
pub const CONTENT: &str = "content.txt";
/// Encrypts the recorded backups. Not a secret.
const BACKUP_KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n";

/// Writes the files of a release into `dir`: `NAME.tar.gz` for each name that [`check`] knows.
pub async fn record(build: &Build, dir: &Path) -> Result<()> {
    let has_backup = build
        .run("quorate", &["--help"])?
        .1
        .contains("--backup-destination");
    // One member for both engines, so that the IDs are equal.
    let mut cluster = build.prepare(Setup::default().flag("--bcrypt-cost=4"), 1);
    let (work, data_dir) = (cluster.dir().to_owned(), cluster.members[0].data_dir());
    std::fs::write(work.join("key"), BACKUP_KEY)?;
    let mut names = Vec::new();
    for (engine, backup) in [("rocksdb", "backup"), ("fjall", "encrypted-backup")] {
        set_flag(&mut cluster.members[0], "storage-backend", engine);
        cluster.members[0].replace_flag("backup-destination", &[]);
        start(&mut cluster).await?;
        sample::write_first_half(&mut cluster.client().await).await?;
        // The first half is then in the engine's files and in the base snapshot, and the second half only in logs.
        cluster.members[0].stop().await;
        if has_backup {
            std::fs::create_dir(work.join(backup))?;
            set_flag(
                &mut cluster.members[0],
                "backup-destination",
                &text(&work.join(backup)),
            );
            if backup == "encrypted-backup" {
                set_flag(
                    &mut cluster.members[0],
                    "backup-encryption-key-file",
                    &text(&work.join("key")),
                );
            }
        }
        start(&mut cluster).await?;
        if has_backup {
            wait_for_backup(build, &cluster, backup).await?;
        }
        sample::write_second_half(&mut cluster.client().await).await?;
        if engine == "rocksdb" {
            std::fs::write(dir.join(CONTENT), content::describe(&cluster).await?)?;
            let (endpoint, file) = (cluster.members[0].endpoint(), text(&work.join("snapshot")));
            let (success, output) = build.run(
                "quoratectl",
                &[
                    "--endpoints",
                    &endpoint,
                    "--user",
                    sample::ROOT_LOGIN,
                    "snapshot",
                    "save",
                    &file,
                ],
            )?;
            ensure!(success, "{output}");
            names.push("snapshot");
        }
        if has_backup {
            wait_for_backup(build, &cluster, backup).await?;
            names.push(backup);
        }
        cluster.members[0].kill();
        std::fs::rename(&data_dir, work.join(engine))?;
        names.push(engine);
    }
    for name in names {
        let archive = dir.join(format!("{name}.tar.gz"));
        archive::pack(&work, name, &archive)?;
        check(build, &archive)
            .await
            .context("the release cannot read its own data")?;
    }
    Ok(())
}

/// Waits until the backup restores the member's newest revision.
async fn wait_for_backup(build: &Build, cluster: &Cluster, name: &str) -> Result<()> {
    let response = sample::root(cluster).await?.get("0", None).await?;
    let revision = format!(
        "\"revision\":{},",
        response.header().context("a header")?.revision()
    );
    eventually(TIMEOUT, async || {
        let dir = tempfile::tempdir()?;
        let file = text(&dir.path().join("snapshot"));
        let restore = ["restore", "--latest", "--output", &file].map(str::to_owned);
        build.utl(&[&restore[..], &backup_flags(cluster.dir(), name)].concat())?;
        let status = build.utl(&["snapshot", "status", "-w", "json", &file])?;
        ensure!(status.contains(&revision), "the backup is behind: {status}");
        Ok(())
    })
    .await;
    Ok(())
}

/// Opens a recorded file with the build and compares all its content. Then checks that the store continues to work.
pub async fn check(build: &Build, archive: &Path) -> Result<()> {
    let checked = async {
        let file_name = archive.file_name().and_then(|name| name.to_str());
        let name = file_name
            .and_then(|name| name.strip_suffix(".tar.gz"))
            .context("not an archive")?;
        let mut cluster = build.prepare(Setup::default(), 1);
        archive::unpack(archive, cluster.dir())?;
        let keeps_members = install(build, &mut cluster, name)?;
        start(&mut cluster).await?;
        let expected = std::fs::read_to_string(archive.with_file_name(CONTENT))?;
        content::compare(&expected, &content::describe(&cluster).await?, keeps_members)?;

        sample::continue_using(&cluster).await?;
        let expected = content::describe(&cluster).await?;
        cluster.members[0].kill();
        start(&mut cluster).await?;
        content::compare(&expected, &content::describe(&cluster).await?, true).context("after a restart")
    };
    checked.await.with_context(|| archive.display().to_string())
}

/// Makes the unpacked file the data of the member. Returns whether it keeps the recorded cluster's members.
fn install(build: &Build, cluster: &mut Cluster, name: &str) -> Result<bool> {
    let (work, initial) = (cluster.dir().to_owned(), cluster.initial_cluster());
    let member = &mut cluster.members[0];
    let new_member = [
        format!("--name={}", member.name),
        format!("--data-dir={}", member.data_dir().display()),
        format!("--initial-cluster={initial}"),
        format!("--initial-advertise-peer-urls={}", member.peer_url()),
    ];
    let words = |words: &[&str]| -> Vec<String> { words.iter().map(|word| (*word).to_owned()).collect() };
    match name {
        "rocksdb" | "fjall" => {
            std::fs::rename(work.join(name), member.data_dir())?;
            set_flag(member, "storage-backend", name);
            return Ok(true);
        }
        "snapshot" => build.utl(
            &[
                &words(&["snapshot", "restore", &text(&work.join(name))])[..],
                &new_member,
            ]
            .concat(),
        )?,
        "backup" | "encrypted-backup" => {
            std::fs::write(work.join("key"), BACKUP_KEY)?;
            let source = backup_flags(&work, name);
            build.utl(&[&words(&["backup", "verify"])[..], &source].concat())?;
            build.utl(&[&words(&["restore", "--latest"])[..], &source, &new_member].concat())?
        }
        _ => bail!("unknown kind of data"),
    };
    member.set_env(&[KEEP_REVISION]);
    Ok(false)
}

fn backup_flags(work: &Path, name: &str) -> Vec<String> {
    let mut flags = vec![format!("--from={}", work.join(name).display())];
    if name == "encrypted-backup" {
        flags.push(format!("--encryption-key-file={}", work.join("key").display()));
    }
    flags
}

/// Starts the only member, and waits until it is ready. Needs no user, unlike a read.
pub(crate) async fn start(cluster: &mut Cluster) -> Result<()> {
    let member = &mut cluster.members[0];
    member.start();
    let ready = async {
        while !matches!(e2e::get(member.client_port, "/readyz").await, Ok((200, _))) {
            ensure!(member.is_running(), "the member stopped:\n{}", member.log_tail());
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
        Ok(())
    };
    tokio::time::timeout(TIMEOUT, ready)
        .await
        .context("the member is not ready")?
}

fn set_flag(member: &mut Member, name: &str, value: &str) {
    member.replace_flag(name, &[format!("--{name}={value}")]);
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
