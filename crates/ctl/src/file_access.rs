//! Who may read a file that replaces another.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

/// The permissions of users who are neither the owner nor in the group. A snapshot never has any.
const OTHERS: u32 = 0o007;

/// Returns whether everyone has access to a file.
fn is_public(metadata: &Metadata) -> bool {
    metadata.mode() & OTHERS != 0
}

/// Gives `new` the owner, the group and the permissions of the file at `old`, if there is one. After an error,
/// `new` is as private as it was.
pub(crate) fn copy_access(old: &Path, new: &File) -> io::Result<()> {
    copy_access_except(old, new, 0)
}

/// Like [`copy_access`], without the permission bits in `denied`.
fn copy_access_except(old: &Path, new: &File, denied: u32) -> io::Result<()> {
    let Some(metadata) = old.metadata().ok().filter(|metadata| metadata.is_file()) else {
        return Ok(());
    };
    let own = new.metadata()?;
    // Some file systems refuse even a change to the same owner.
    if (own.uid(), own.gid()) != (metadata.uid(), metadata.gid()) {
        fchown(new, Some(metadata.uid()), Some(metadata.gid()))?;
    }
    #[cfg(target_os = "linux")]
    copy_acl(old, new)?;
    new.set_permissions(PermissionsExt::from_mode(metadata.mode() & !denied))
}

/// Copies the ACL, without any permissions for other users.
#[cfg(target_os = "linux")]
fn copy_acl(old: &Path, new: &File) -> io::Result<()> {
    use rustix::fs::{XattrFlags, fremovexattr, fsetxattr, getxattr};
    use rustix::io::Errno;
    const ACL: &str = "system.posix_acl_access";
    const OTHERS_TAG: [u8; 2] = 0x20u16.to_le_bytes();
    let mut acl = vec![0; 64 << 10];
    let result = match getxattr(old, ACL, &mut acl[..]) {
        Ok(len) => {
            // Setting an ACL sets the mode too, and whoever opens the file before the next change of the mode can go on
            // reading it. After the version, each entry has a tag and permissions of two bytes each, and an ID.
            for entry in acl[4..len.max(4)].as_chunks_mut::<8>().0 {
                if entry[..2] == OTHERS_TAG {
                    entry[2..4].fill(0);
                }
            }
            fsetxattr(new, ACL, &acl[..len], XattrFlags::empty())
        }
        // The new file may have inherited one from its directory.
        Err(Errno::NODATA) => fremovexattr(new, ACL),
        Err(error) => Err(error),
    };
    match result {
        Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
        result => Ok(result?),
    }
}

/// Keeps the access of the owner and the group to a file that must be replaced in one step, such as a backup. Warns if
/// only root could do that. Other users get no access.
pub fn inherit_access(old: &Path, new: &File) {
    if old.metadata().is_ok_and(|old| old.is_file() && is_public(&old)) {
        print_error!(
            "Warning: everyone had access to {}. Its replacement is only for its owner and its group.",
            old.display()
        );
    }
    let Err(error) = copy_access_except(old, new, OTHERS) else {
        return;
    };
    print_error!(
        "Warning: cannot keep the owner of {}; check who can read it: {error}",
        old.display()
    );
    let Ok(metadata) = old.metadata() else { return };
    let has_group = fchown(new, None, Some(metadata.gid())).is_ok();
    #[cfg(target_os = "linux")]
    let has_group = has_group && copy_acl(old, new).is_ok();
    let mode = metadata.mode() & if has_group { 0o770 } else { 0o700 };
    _ = new.set_permissions(PermissionsExt::from_mode(mode));
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_has_the_same_readers() {
        let [old, new] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        old.as_file()
            .set_permissions(PermissionsExt::from_mode(0o640))
            .unwrap();
        // These need root, and a file system with ACLs. The entries let user 77 read, but not the group.
        _ = fchown(old.as_file(), Some(12), Some(34));
        let acl = [2u32, 0x6_0001, !0, 0x4_0002, 77, 0x4, !0, 0x4_0010, !0, 0x20, !0]
            .map(u32::to_le_bytes)
            .concat();
        _ = rustix::fs::setxattr(
            old.path(),
            "system.posix_acl_access",
            &acl,
            rustix::fs::XattrFlags::empty(),
        );

        copy_access(old.path(), new.as_file()).unwrap();
        let [old, new] = [old, new].map(|file| {
            let (metadata, mut acl) = (file.path().metadata().unwrap(), [0u8; 64]);
            _ = rustix::fs::getxattr(file.path(), "system.posix_acl_access", &mut acl[..]);
            (metadata.uid(), metadata.gid(), metadata.mode(), acl)
        });
        assert_eq!(old, new);
    }

    #[test]
    fn a_replacement_is_never_public() {
        // The entries let user 77, the group and everyone else read.
        let acl = [
            2u32, 0x6_0001, !0, 0x4_0002, 77, 0x4_0004, !0, 0x4_0010, !0, 0x4_0020, !0,
        ];
        let acl = acl.map(u32::to_le_bytes).concat();
        for has_acl in [false, true] {
            let [old, new] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
            old.as_file()
                .set_permissions(PermissionsExt::from_mode(0o644))
                .unwrap();
            if has_acl {
                let flags = rustix::fs::XattrFlags::empty();
                _ = rustix::fs::setxattr(old.path(), "system.posix_acl_access", &acl, flags);
            }
            copy_acl(old.path(), new.as_file()).unwrap();
            assert!(!is_public(&new.path().metadata().unwrap()), "between the steps");
            inherit_access(old.path(), new.as_file());
            assert_eq!(new.path().metadata().unwrap().mode() & 0o777, 0o640);
        }
    }
}
