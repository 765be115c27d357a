//! A wall clock that is set back. The functions here replace those of the C library in the whole test program.

use std::process::Command;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::sync::mpsc;
use std::time::Duration;
use storage::{Batch, ColumnFamily};
use storage_rocksdb::{Options, open};

static SECONDS_AHEAD: AtomicI64 = AtomicI64::new(0);

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, now: &mut libc::timespec) -> i32 {
    // SAFETY: the kernel writes one `timespec`.
    let result = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, &raw mut *now) };
    if clock == libc::CLOCK_REALTIME {
        now.tv_sec += SECONDS_AHEAD.load(SeqCst);
    }
    result as i32
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(now: &mut libc::timeval, _: *mut libc::c_void) -> i32 {
    let mut exact = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the argument is a reference.
    let result = unsafe { clock_gettime(libc::CLOCK_REALTIME, &mut exact) };
    (now.tv_sec, now.tv_usec) = (exact.tv_sec, exact.tv_nsec / 1000);
    result
}

/// Catches a flush that waits for the rate limiter until the wall clock has caught up.
#[test]
fn a_flush_continues_after_the_clock_was_set_back() {
    match std::env::var_os("OWN_CLOCK") {
        Some(_) => flush_across_a_step(),
        // In a process of its own, so that the other tests keep their clock.
        None => {
            let mut child = Command::new(std::env::current_exe().unwrap());
            let output = child.env("OWN_CLOCK", "1").arg("clock::").output().unwrap();
            let text = String::from_utf8_lossy(&output.stdout);
            assert!(text.contains("ok. 1 passed"), "{text}");
        }
    }
}

fn flush_across_a_step() {
    let scratch = tempfile::tempdir().unwrap();
    let options = Options {
        background_bytes_per_second: Some(1 << 20),
        ..crate::SMALL
    };
    let store = open(scratch.path(), options).unwrap();
    let (mut batch, mut random) = (Batch::new(), support::SplitMix64(1));
    let value: Vec<u8> = (0..8192).flat_map(|_| random.next().to_le_bytes()).collect();
    batch.put(ColumnFamily::Log, "key", value);
    store.write(batch).unwrap();
    SECONDS_AHEAD.store(3600, SeqCst);
    let ((done, flushed), flushing) = (mpsc::channel(), store.clone());
    std::thread::spawn(move || done.send(flushing.flush()));
    let ends_within = |checks| {
        (0..checks).any(|_| {
            store.trouble();
            flushed
                .recv_timeout(Duration::from_millis(100))
                .is_ok_and(|result| result.is_ok())
        })
    };
    assert!(!ends_within(10), "the flush must wait for the true clock");
    SECONDS_AHEAD.store(0, SeqCst);
    assert!(ends_within(600));
}
