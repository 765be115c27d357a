//! A filter that leaves a thread only its memory and its open descriptors.
//!
//! The parser runs as the member's user. If a file took control of it, it could otherwise delete the member's files or read
//! its memory. Libraries for such filters use the system call `seccomp`, for which systemd's `@system-service` filter can
//! kill the process, so this uses `prctl`.

use std::io;

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) fn install() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Makes all other system calls of this thread fail with `EPERM`.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
pub(super) fn install() -> io::Result<()> {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, seccomp_data, sock_filter};
    use std::mem::offset_of;

    /// `AUDIT_ARCH_X86_64` or `AUDIT_ARCH_AARCH64`. The numbers of calls mean something else in a 32-bit mode.
    const ARCHITECTURE: u32 = if cfg!(target_arch = "x86_64") {
        0xc000_003e
    } else {
        0xc000_00b7
    };
    const ALLOWED: &[libc::c_long] = &[
        libc::SYS_read,
        libc::SYS_pread64,
        libc::SYS_write,
        libc::SYS_writev,
        libc::SYS_lseek,
        libc::SYS_close,
        libc::SYS_brk,
        libc::SYS_mmap,
        libc::SYS_mremap,
        libc::SYS_munmap,
        libc::SYS_mprotect,
        libc::SYS_madvise,
        libc::SYS_futex,
        libc::SYS_getrandom,
        libc::SYS_clock_gettime,
        libc::SYS_getpid,
        libc::SYS_gettid,
        libc::SYS_sigaltstack,
        libc::SYS_rt_sigaction,
        libc::SYS_rt_sigprocmask,
        libc::SYS_rt_sigreturn,
        libc::SYS_restart_syscall,
        libc::SYS_exit,
        libc::SYS_exit_group,
    ];

    let instruction = |code: u32, k: u32, jt, jf| sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let load = |offset: usize| instruction(BPF_LD | BPF_W | BPF_ABS, offset as u32, 0, 0);
    let skip_if = |value| instruction(BPF_JMP | BPF_JEQ | BPF_K, value, 1, 0);
    let skip_unless = |value| instruction(BPF_JMP | BPF_JEQ | BPF_K, value, 0, 1);
    let allow = instruction(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW, 0, 0);
    let deny = instruction(
        BPF_RET | BPF_K,
        libc::SECCOMP_RET_ERRNO | libc::EPERM as u32,
        0,
        0,
    );

    let mut filter = vec![load(offset_of!(seccomp_data, arch)), skip_if(ARCHITECTURE), deny];
    filter.push(load(offset_of!(seccomp_data, nr)));
    filter.extend(ALLOWED.iter().flat_map(|call| [skip_unless(*call as u32), allow]));
    // `abort` sends a signal to its own process.
    filter.extend([skip_if(libc::SYS_tgkill as u32), deny]);
    filter.extend([
        load(offset_of!(seccomp_data, args)),
        skip_if(std::process::id()),
        deny,
        allow,
    ]);

    let program = libc::sock_fprog {
        len: filter.len() as u16,
        filter: filter.as_mut_ptr(),
    };
    rustix::thread::set_no_new_privs(true)?;
    let mode = libc::c_ulong::from(libc::SECCOMP_MODE_FILTER);
    // SAFETY: `program` points to `len` instructions, which the kernel copies during the call.
    match unsafe { libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
