//! Runs mutations of the seeds for `FUZZ_SECONDS` (0.3 seconds by default), beginning with `QUORATE_SEEDS`. An input that
//! causes a panic is written to the directory for temporary files, and can be passed to `scripts/checks/fuzz` as well.

use fuzzing::{Mutator, TARGETS, target};
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};

/// Largest input.
const BYTES_MAX: usize = 16 << 10;
/// Largest duration of a run. Longer ones allow a denial of service with few bytes.
const RUN_TIME_MAX: Duration = Duration::from_secs(10);

/// Panics of a decoder's background threads, which do not reach the caller.
static BACKGROUND_PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn watch_threads() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            // Threads of tests are named after the test.
            let name = std::thread::current().name().map(str::to_owned);
            if !name
                .as_deref()
                .is_some_and(|name| name.contains("::") || name == "main")
            {
                let mut background_panic = BACKGROUND_PANICS
                    .lock()
                    .unwrap_or_else(|poisoned| poisoned.into_inner());
                background_panic.push(info.to_string());
            }
            before(info);
        }));
    });
}

#[expect(clippy::disallowed_methods, reason = "the duration of the test is limited")]
fn now() -> Instant {
    Instant::now()
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{variable} must be a number")),
    )
}

fn mutate(name: &str) {
    watch_threads();
    let target = target(name);
    let budget = number("FUZZ_SECONDS").map_or(Duration::from_millis(300), Duration::from_secs);
    let seed = support::seeds(1..2).start;
    let seeds: Vec<Vec<u8>> = crate::committed(name)
        .into_iter()
        .map(|(_, bytes)| bytes)
        .collect();
    let start = now();
    let (mut runs, mut accepted) = (0u64, 0u64);
    // Each input has its own seed, so it can be reproduced without those before it.
    let mut number = seed << 32;
    while start.elapsed() < budget {
        let input = Mutator::new(number, BYTES_MAX).of(&seeds);
        let began = now();
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| (target.run)(&input)));
        let took = began.elapsed();
        let background_panic = BACKGROUND_PANICS
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
            .pop();
        let fault = match (&outcome, background_panic) {
            (Err(_), _) => Some("panics".to_owned()),
            (_, Some(panic)) => Some(format!("panics elsewhere: {panic}")),
            _ => (took > RUN_TIME_MAX).then(|| format!("takes {took:?}")),
        };
        if let Some(fault) = fault {
            let file = std::env::temp_dir().join(format!("quorate-fuzz-{name}-{number:x}"));
            let _ = std::fs::write(&file, &input);
            panic!("{name} {fault}: input {number:#x}, kept in {}", file.display());
        }
        runs += 1;
        accepted += u64::from(outcome.unwrap_or(false));
        number += 1;
    }
    println!("{name}: {runs} inputs from seed {seed}, {accepted} of them accepted");
}

macro_rules! targets {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() {
            mutate(stringify!($name));
        })*

        #[test]
        fn every_target_is_tested() {
            let here = [$(stringify!($name)),*];
            let all: Vec<&str> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(all, here);
        }
    };
}

targets! {
    answers apply backup certificates dns flags gateway http2 import_env import_json import_properties import_toml
    import_yaml json link listing objects peer raft rafthttp requests rows store tokens uploader values wal words yaml
}
