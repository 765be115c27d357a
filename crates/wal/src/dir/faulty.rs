//! A directory that injects I/O errors.

use super::{Dir, File};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;

/// Forwards all operations except a chosen one, which fails. Cheap to clone; clones share one counter.
#[derive(Clone)]
pub struct FaultyDir {
    inner: Arc<dyn Dir>,
    plan: Arc<Mutex<FailurePlan>>,
}

#[derive(Default)]
struct FailurePlan {
    operations: u64,
    fail_at: Option<u64>,
    errno: i32,
}

impl FaultyDir {
    /// Wraps a directory. No operation fails until [`FaultyDir::fail_after`] is called.
    pub fn new(inner: Arc<dyn Dir>) -> Self {
        Self {
            inner,
            plan: Arc::default(),
        }
    }

    /// Makes one operation fail after `operations` more have succeeded; reads do not count. It fails with the error
    /// number `errno` and has no effect. Later operations succeed again, so a caller that ignores the error is found
    /// out.
    pub fn fail_after(&self, operations: u64, errno: i32) {
        let mut plan = self.plan.lock();
        plan.fail_at = Some(plan.operations + operations);
        plan.errno = errno;
    }

    /// Returns the number of operations so far, without reads.
    pub fn operations(&self) -> u64 {
        self.plan.lock().operations
    }

    fn wrap(&self, inner: Arc<dyn File>) -> Arc<dyn File> {
        let plan = self.plan.clone();
        Arc::new(FaultyFile { inner, plan })
    }
}

fn step(plan: &Mutex<FailurePlan>) -> io::Result<()> {
    let mut plan = plan.lock();
    let this = plan.operations;
    plan.operations += 1;
    match plan.fail_at {
        Some(at) if at == this => Err(io::Error::from_raw_os_error(plan.errno)),
        _ => Ok(()),
    }
}

impl Dir for FaultyDir {
    fn path(&self) -> String {
        self.inner.path()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(self.wrap(self.inner.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        step(&self.plan)?;
        Ok(self.wrap(self.inner.create(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        step(&self.plan)?;
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        step(&self.plan)?;
        self.inner.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        step(&self.plan)?;
        self.inner.sync()
    }
}

struct FaultyFile {
    inner: Arc<dyn File>,
    plan: Arc<Mutex<FailurePlan>>,
}

impl File for FaultyFile {
    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buf, offset)
    }

    fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        step(&self.plan)?;
        self.inner.write_at(buf, offset)
    }

    fn fill(&self, bytes: u64) -> io::Result<()> {
        step(&self.plan)?;
        self.inner.fill(bytes)
    }

    fn sync(&self) -> io::Result<()> {
        step(&self.plan)?;
        self.inner.sync()
    }
}
