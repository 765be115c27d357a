//! File permissions: other users of the machine cannot read the data.

use e2e::{Setup, binary};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Catches files that are created readable for all users. Packages, images and systemd often create the data directory
/// with mode 0755, so the files in it must be private themselves.
#[tokio::test]
async fn files_are_private_in_a_readable_data_directory() {
    let mut cluster = Setup::default().prepare(1);
    let data_dir = cluster.members[0].data_dir();
    fs::create_dir_all(&data_dir).unwrap();
    fs::set_permissions(&data_dir, Permissions::from_mode(0o755)).unwrap();
    cluster.start_all();
    cluster.wait_ready().await;
    let mut client = cluster.client().await;
    client.put("secret", "value", None).await.unwrap();
    // Creates a checkpoint below `snapshots`.
    cluster.members[0].save_snapshot(&cluster.dir().join("backup.db"));

    let open: Vec<PathBuf> = below(&data_dir)
        .into_iter()
        .filter(|path| {
            let found = fs::symlink_metadata(path);
            found.is_ok_and(|found| !found.is_symlink() && found.permissions().mode() & 0o077 != 0)
        })
        .collect();
    assert!(open.is_empty(), "other users can read {open:?}");
}

/// Catches files of the tools that get their mode from the umask, from a default ACL, or from the file that they replace.
#[tokio::test]
async fn the_tools_write_nothing_that_everyone_can_read() {
    let mut cluster = Setup::default().start(1).await;
    let mut client = cluster.client().await;
    client.put("secret", "value", None).await.unwrap();
    let out = cluster.dir().join("out");
    fs::create_dir(&out).unwrap();
    // Owner, group and others get everything. Where the file system has no ACLs, the umask does the same.
    let acl = [2u32, 0x7_0001, !0, 0x7_0004, !0, 0x7_0020, !0].map(u32::to_le_bytes);
    let flags = rustix::fs::XattrFlags::empty();
    _ = rustix::fs::setxattr(&out, "system.posix_acl_default", &acl.concat(), flags);
    let run = |script: &str| {
        let output = std::process::Command::new("sh")
            .args(["-ec", &format!("umask 0; {script}")])
            .env("CTL", binary("QUORATECTL_BIN", "quoratectl"))
            .env("UTL", binary("QUORATEUTL_BIN", "quorateutl"))
            .current_dir(&out)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    run(&format!(
        "export ETCDCTL_ENDPOINTS={}
        touch old.db new.db.part
        for name in old new; do $CTL snapshot save $name.db; done; $CTL export secret -o new.json
        mkdir restored; $UTL snapshot restore new.db --data-dir restored
        $UTL setup cluster a=127.0.0.1; $UTL setup renew; $UTL setup installer a >installer.sh",
        cluster.members[0].endpoint()
    ));
    cluster.members[0].stop().await;
    run(&format!(
        "ETCD_DATA_DIR={} $UTL member export stopped.db",
        cluster.members[0].data_dir().display()
    ));

    let is_open = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o007 != 0;
    let mut public = below(&out);
    public.retain(|path| path.is_file() && path.ancestors().take_while(|path| *path != out).all(is_open));
    assert!(public.is_empty(), "everyone can read {public:?}");
}

fn below(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut found = Vec::new();
    for path in entries.map(|entry| entry.path()) {
        if path.is_dir() && !path.is_symlink() {
            found.extend(below(&path));
        }
        found.push(path);
    }
    found
}
