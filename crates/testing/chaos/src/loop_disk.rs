//! A disk whose power can be cut: ext4 on a loop device, with its image in memory.
//!
//! ext4's shutdown call discards everything that was not synced. On any other file system it would destroy the machine's
//! work, and after a failed mount, the path of the disk leads to just such a file system. The call is therefore a method of
//! [`OwnFileSystem`], which exists only for an open directory that is known to lie on this disk's loop device.

use crate::testbed::run;
use anyhow::{Context, bail, ensure};
use rustix::fs::{MemfdFlags, Mode, OFlags};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

// From linux/loop.h and linux/ext4.h.
const LOOP_CTL_GET_FREE: libc::Ioctl = 0x4c82;
const LOOP_CONFIGURE: libc::Ioctl = 0x4c0a;
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const EXT4_IOC_SHUTDOWN: libc::Ioctl = libc::_IOR::<u32>(b'X' as u32, 125);
const EXT4_GOING_FLAGS_LOGFLUSH: u32 = 1;
const EXT4_GOING_FLAGS_NOLOGFLUSH: u32 = 2;

/// Attempts to get a device that another process is still using, or takes first.
const ATTEMPTS: usize = 3000;

/// The changes that a power cut discards, unless they were synced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Loss {
    Everything,
    /// ext4 has just committed its journal, so files are created, renamed and removed without their contents.
    Contents,
}

/// A mounted disk. The kernel frees its device and its image when it is dropped, or with its process and mount namespace.
pub(crate) struct LoopDisk {
    device: LoopDevice,
    mount_point: PathBuf,
}

impl LoopDisk {
    /// Mounts a new, empty file system on a directory.
    pub(crate) fn create(mount_point: &Path, bytes: u64) -> anyhow::Result<LoopDisk> {
        let image = File::from(rustix::fs::memfd_create("disk", MemfdFlags::CLOEXEC)?);
        image.set_len(bytes)?;
        // The image has only zeros, so nothing needs to be initialized.
        run(Command::new("mkfs.ext4")
            .args(["-q", "-b4096", "-m0", "-Jsize=8"])
            .arg("-Elazy_itable_init=1,lazy_journal_init=1")
            .arg(format!("/proc/{}/fd/{}", std::process::id(), image.as_raw_fd())))?;
        let disk = LoopDisk {
            device: LoopDevice::attach(&image).context("cannot attach a loop device")?,
            mount_point: mount_point.to_owned(),
        };
        disk.mount()?;
        std::fs::remove_dir(mount_point.join("lost+found"))?;
        std::fs::set_permissions(mount_point, std::fs::Permissions::from_mode(0o700))?;
        rustix::fs::syncfs(File::open(mount_point)?)?;
        Ok(disk)
    }

    /// Discards unsynced changes. Every access fails until [`LoopDisk::power_on`].
    pub(crate) fn power_off(&self, loss: Loss) -> anyhow::Result<()> {
        Ok(OwnFileSystem::open(&self.mount_point, &self.device)?.shut_down(loss)?)
    }

    /// Mounts the disk again, which replays ext4's journal. None of its files may be open.
    pub(crate) fn power_on(&self) -> anyhow::Result<()> {
        self.unmount()?;
        self.device.wait_unused()?;
        self.mount()
    }

    fn mount(&self) -> anyhow::Result<()> {
        // By default, ext4 makes up for a missing sync before a rename.
        run(Command::new("mount")
            .args(["-t", "ext4", "-o", "noauto_da_alloc,noinit_itable"])
            .args([&self.device.path, &self.mount_point]))
    }

    fn unmount(&self) -> anyhow::Result<()> {
        // Lazily, because a child that is just starting holds copies of our descriptors.
        run(Command::new("umount").arg("--lazy").arg(&self.mount_point))
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        let _ = self.unmount();
    }
}

/// A loop device that this process has attached. It keeps its image for as long as `file` is open.
struct LoopDevice {
    file: File,
    path: PathBuf,
}

/// `struct loop_config`, without the names of the fields that stay zero.
#[repr(C)]
struct LoopConfig {
    fd: u32,
    before_flags: [u32; 14],
    flags: u32,
    after_flags: [u64; 30],
}

impl LoopDevice {
    /// Unlike `losetup`, leaves no moment in which the device could outlive this process, or change hands.
    fn attach(image: &File) -> anyhow::Result<LoopDevice> {
        let open = |path: &Path| File::options().read(true).write(true).open(path);
        let control = open(Path::new("/dev/loop-control"))?;
        let config = LoopConfig {
            fd: image.as_raw_fd().try_into()?,
            before_flags: [0; 14],
            flags: LO_FLAGS_AUTOCLEAR,
            after_flags: [0; 30],
        };
        for _ in 0..ATTEMPTS {
            // SAFETY: the call has no argument.
            let number = checked(unsafe { libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE) })?;
            let path = PathBuf::from(format!("/dev/loop{number}"));
            let attached = open(&path).and_then(|file| {
                // SAFETY: the call only reads a `struct loop_config`, and `config` has its size and layout.
                checked(unsafe { libc::ioctl(file.as_raw_fd(), LOOP_CONFIGURE, &raw const config) })?;
                Ok(file)
            });
            match attached {
                // Another process has taken the device, and may be releasing it already.
                Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::BUSY | Errno::NXIO)) => {}
                attached => {
                    return Ok(LoopDevice {
                        file: attached?,
                        path,
                    });
                }
            }
        }
        bail!("other processes take every free device")
    }

    /// Waits until no mount namespace has the file system. A new mount would otherwise get the one that is shut down.
    #[expect(
        clippy::disallowed_methods,
        reason = "the kernel does not report the last unmount"
    )]
    fn wait_unused(&self) -> anyhow::Result<()> {
        for _ in 0..ATTEMPTS {
            match rustix::fs::open(&self.path, OFlags::EXCL | OFlags::CLOEXEC, Mode::empty()) {
                Err(Errno::BUSY) => std::thread::sleep(Duration::from_millis(10)),
                opened => return Ok(opened.map(drop)?),
            }
        }
        bail!("{} is still mounted", self.path.display())
    }
}

/// An open directory on a [`LoopDevice`]. Unlike a path, a descriptor cannot come to mean another file system.
struct OwnFileSystem(File);

impl OwnFileSystem {
    fn open(path: &Path, device: &LoopDevice) -> anyhow::Result<OwnFileSystem> {
        let directory = File::open(path)?;
        ensure!(
            directory.metadata()?.dev() == device.file.metadata()?.rdev(),
            "{} is not on this test's {}, so its power stays on",
            path.display(),
            device.path.display()
        );
        Ok(OwnFileSystem(directory))
    }

    fn shut_down(self, loss: Loss) -> io::Result<()> {
        let flags = match loss {
            Loss::Everything => EXT4_GOING_FLAGS_NOLOGFLUSH,
            Loss::Contents => EXT4_GOING_FLAGS_LOGFLUSH,
        };
        // SAFETY: the call only reads a `u32`.
        checked(unsafe { libc::ioctl(self.0.as_raw_fd(), EXT4_IOC_SHUTDOWN, &raw const flags) }).map(drop)
    }
}

fn checked(result: libc::c_int) -> io::Result<libc::c_int> {
    match result {
        0.. => Ok(result),
        _ => Err(io::Error::last_os_error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prerequisites::needs;
    use std::io::Write;

    const BYTES: u64 = 64 << 20;

    /// Gives this thread its own mounts. Other tests would copy those of the machine into their namespaces, and hold them.
    fn unshare_mounts() {
        // SAFETY: the call takes no pointer, and the descriptors stay shared with the other threads.
        checked(unsafe { libc::unshare(libc::CLONE_NEWNS) }).unwrap();
        run(Command::new("mount").args(["--make-rprivate", "/"])).unwrap();
    }

    /// Only opens directories. Even with a broken guard, this test shuts nothing down.
    #[needs(mounts)]
    #[test]
    fn only_the_disks_own_file_system_passes_the_guard() {
        unshare_mounts();
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [own, other] = directories.each_ref().map(|it| it.path());
        let disks = [own, other].map(|path| LoopDisk::create(path, BYTES).unwrap());
        let passes = |path: &Path| OwnFileSystem::open(path, &disks[0].device).is_ok();
        assert!(passes(own));
        for path in [
            other,
            own.parent().unwrap(),
            Path::new("/"),
            &disks[0].device.path,
        ] {
            assert!(!passes(path), "{}", path.display());
        }
        disks[0].unmount().unwrap();
        assert!(own.is_dir() && !passes(own), "as after a failed mount");
    }

    #[needs(mounts)]
    #[test]
    fn a_cut_keeps_what_was_synced_and_loses_the_rest() {
        unshare_mounts();
        let directory = tempfile::tempdir().unwrap();
        let disk = LoopDisk::create(directory.path(), BYTES).unwrap();
        let [synced, unsynced] = ["synced", "unsynced"].map(|name| directory.path().join(name));
        for (loss, remains) in [(Loss::Everything, None), (Loss::Contents, Some(Vec::new()))] {
            // Another program can sync all file systems at any time, but not each time.
            let is_lost = (0..20).any(|round| {
                let _ = std::fs::remove_file(&unsynced);
                let text = format!("{loss:?} {round}");
                let mut file = File::create(&synced).unwrap();
                file.write_all(text.as_bytes()).unwrap();
                file.sync_all().unwrap();
                drop(file);
                std::fs::write(&unsynced, &text).unwrap();
                disk.power_off(loss).unwrap();
                disk.power_on().unwrap();
                assert_eq!(std::fs::read_to_string(&synced).unwrap(), text);
                std::fs::read(&unsynced).ok() == remains
            });
            assert!(is_lost, "{loss:?}");
        }
    }

    #[test]
    fn the_configuration_has_the_kernels_layout() {
        assert_eq!(size_of::<LoopConfig>(), 304);
        assert_eq!(std::mem::offset_of!(LoopConfig, flags), 60);
    }
}
