//! Simulates a power failure after every disk operation, with different parts of the unsynced data lost.
//! `QUORATE_SEEDS=A..B` runs more workloads.

use crate::crash::{Model, Workload};
use crate::util::{METADATA, options};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use support::SplitMix64;
use wal::{CrashPolicy, Dir, File, MemoryDir, Recovered, Wal};

/// Number of crash images per operation, each with other unsynced data lost.
const PATTERNS: u64 = 10;

/// A directory that records what would survive a crash after each operation.
#[derive(Clone)]
struct CrashImageDir {
    dir: MemoryDir,
    crashes: Arc<Mutex<CrashImages>>,
}

struct CrashImages {
    random: SplitMix64,
    images: Vec<(u64, MemoryDir)>,
}

/// Decides what survives: nothing, everything, a prefix of the sectors, or a random part.
struct Pattern {
    number: u64,
    random: SplitMix64,
    sectors: u64,
}

impl Pattern {
    fn survives(&mut self, name: bool) -> bool {
        match self.number {
            0 => false,
            1 => true,
            2 => name,
            3 => !name,
            4 => {
                self.sectors = self.sectors.saturating_sub(1);
                self.sectors > 0
            }
            _ => self.random.one_in(2),
        }
    }
}

impl CrashPolicy for Pattern {
    fn change(&mut self) -> bool {
        self.survives(true)
    }

    fn file(&mut self) {
        self.sectors = self.random.below(8);
    }

    fn sector(&mut self) -> bool {
        self.survives(false)
    }

    fn length(&mut self) -> bool {
        self.survives(false)
    }
}

impl CrashImageDir {
    fn after<T>(&self, done: io::Result<T>) -> io::Result<T> {
        let mut crashes = self.crashes.lock();
        for number in 0..PATTERNS {
            let random = SplitMix64(crashes.random.next());
            let mut pattern = Pattern {
                number,
                random,
                sectors: 0,
            };
            let image = self.dir.crash_with(&mut pattern);
            crashes.images.push((number, image));
        }
        done
    }

    fn file(&self, file: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(CrashImageFile {
            file,
            dir: self.clone(),
        })
    }
}

impl Dir for CrashImageDir {
    fn path(&self) -> String {
        self.dir.path()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.dir.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(self.file(self.dir.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let file = self.after(self.dir.create(name))?;
        Ok(self.file(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.after(self.dir.rename(from, to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.after(self.dir.remove(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.after(self.dir.sync())
    }
}

struct CrashImageFile {
    file: Arc<dyn File>,
    dir: CrashImageDir,
}

impl File for CrashImageFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.dir.after(self.file.write_at(buf, offset))
    }

    fn fill(&self, bytes: u64) -> io::Result<()> {
        self.dir.after(self.file.fill(bytes))
    }

    fn sync(&self) -> io::Result<()> {
        self.dir.after(self.file.sync())
    }
}

fn reopen(dir: &MemoryDir) -> wal::Result<Recovered> {
    Ok(Wal::open_in(Arc::new(dir.clone()), options())?.1)
}

/// Runs one workload. Returns the number of crash points and of restarts.
fn check_every_crash_point(seed: u64, steps: usize) -> (u64, u64) {
    let dir = CrashImageDir {
        dir: MemoryDir::new(),
        crashes: Arc::new(Mutex::new(CrashImages {
            random: SplitMix64(seed ^ 0xc4a5),
            images: Vec::new(),
        })),
    };
    let mut wal = Wal::create_in(Arc::new(dir.clone()), METADATA, options()).expect("create");
    // An interrupted creation leaves no log; the member creates it again.
    let mut images = std::mem::take(&mut dir.crashes.lock().images);
    images.retain(|(_, image)| Wal::exists_in(image).expect("list"));
    let mut workload = Workload::new(seed);
    let mut restarts = 0;
    for step in 0..steps {
        let mut allowed = workload.prefixes().to_vec();
        if step > 0 {
            workload.step(&mut wal);
            images = std::mem::take(&mut dir.crashes.lock().images);
        }
        allowed.extend_from_slice(workload.prefixes());
        for (number, image) in images.drain(..) {
            let recovered = reopen(&image);
            let recovered = recovered.unwrap_or_else(|error| {
                panic!("seed {seed}, step {step}, pattern {number}: it does not open: {error}")
            });
            restarts += 1;
            assert!(
                allowed.iter().any(|model| model.matches(&recovered)),
                "seed {seed}, step {step}, pattern {number}: the log {} is none of {:#?}",
                Model::of(&recovered),
                allowed.iter().map(Model::to_string).collect::<Vec<_>>()
            );
        }
    }
    (restarts / PATTERNS, restarts)
}

/// Catches a missing or late sync, a name that is used before it is durable, and a repair that truncates too much or
/// too little.
#[test]
fn every_crash_point_keeps_synced_records_and_a_prefix_of_the_others() {
    let seeds = Mutex::new(support::seeds(1..5));
    let sum = Mutex::new((0, 0));
    let work = || {
        while let Some(seed) = { seeds.lock().next() } {
            let (points, restarts) = check_every_crash_point(seed, 2000);
            let mut sum = sum.lock();
            *sum = (sum.0 + points, sum.1 + restarts);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    let (points, restarts) = *sum.lock();
    println!("{points} crash points, {restarts} restarts");
}
