//! Returns freed memory to the system at once while the process is near its limit.
//!
//! jemalloc keeps freed pages for half a second, which saves page faults. But a burst of large requests frees as much in
//! that time as it holds, and the kernel counts both.

use member::system_memory::anonymous_bytes;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::time::Duration;

/// Share of the limit from which freed pages are not kept.
const TIGHT_PERCENT: usize = 50;
/// About the fastest that a member grows. It determines how soon to look again.
const BYTES_PER_MILLISECOND: usize = 1 << 20;
const PAUSE_MIN: Duration = Duration::from_millis(20);
const TIGHT_TIME: Duration = Duration::from_secs(1);
/// The two arenas of our settings, and the one that jemalloc adds for huge allocations.
const DECAY_TIMES: [&CStr; 3] = [
    c"arena.0.dirty_decay_ms",
    c"arena.1.dirty_decay_ms",
    c"arena.2.dirty_decay_ms",
];

unsafe extern "C" {
    fn mallctl(
        name: *const c_char,
        old: *mut c_void,
        old_len: *mut usize,
        new: *mut c_void,
        new_len: usize,
    ) -> c_int;
}

/// Starts a thread that watches the memory for the rest of the process's life.
pub fn watch_memory() {
    let threshold = member::system_memory::available() / 100 * TIGHT_PERCENT;
    if let Err(error) = std::thread::Builder::new()
        .name("memory".into())
        .spawn(move || watch(threshold))
    {
        tracing::warn!(%error, "cannot watch the memory of the process; memory use may be higher");
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "a thread of its own, at the edge of the process"
)]
fn watch(threshold: usize) {
    let mut usual: [Option<isize>; 3] = [None; 3];
    let (mut sockets, mut age) = (0, Duration::ZERO);
    loop {
        // Less often than the rest, because the kernel must collect the statistics of the whole control group.
        if age >= TIGHT_TIME {
            (sockets, age) = (member::system_memory::socket_memory(), Duration::ZERO);
        }
        // Unknown while the process has no file descriptor left.
        let room = threshold.saturating_sub(anonymous_bytes().unwrap_or(0) + sockets);
        for (name, usual) in DECAY_TIMES.into_iter().zip(&mut usual) {
            if room == 0 {
                *usual = usual.or_else(|| replace_decay_time(name, 0));
            } else if let Some(time) = usual.take() {
                replace_decay_time(name, time);
            }
        }
        let pause = match room {
            0 => TIGHT_TIME,
            _ => Duration::from_millis((room / BYTES_PER_MILLISECOND) as u64).max(PAUSE_MIN),
        };
        std::thread::sleep(pause);
        age += pause;
    }
}

/// Returns the previous time, or `None` if the arena is not in use yet.
fn replace_decay_time(name: &CStr, mut milliseconds: isize) -> Option<isize> {
    let (mut old, mut len) = (0_isize, size_of::<isize>());
    // SAFETY: the name ends with NUL. These settings have the type `ssize_t`, and both pointers refer to one.
    let status = unsafe {
        mallctl(
            name.as_ptr(),
            (&raw mut old).cast(),
            &raw mut len,
            (&raw mut milliseconds).cast(),
            size_of::<isize>(),
        )
    };
    (status == 0).then_some(old)
}

#[cfg(test)]
#[test]
fn the_allocator_and_the_kernel_know_the_names() {
    assert_eq!(replace_decay_time(DECAY_TIMES[0], 0), Some(500));
    assert_eq!(replace_decay_time(DECAY_TIMES[0], 500), Some(0));
    let block = std::hint::black_box(vec![1_u8; 32 << 20]);
    assert!(anonymous_bytes().unwrap() > block.len());
}
