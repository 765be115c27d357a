//! A bounded queue and a thread in front of each output. A pipe that is not read, or a disk that hangs, then costs log
//! lines instead of stopping the threads of the member.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// About 20,000 lines.
const BYTES_MAX: usize = 4 << 20;

static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Returns the number of lines that outputs of this process have not taken.
pub fn dropped_lines() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// The lines that wait for one output.
pub(crate) struct Queue {
    state: Mutex<State>,
    filled: Condvar,
    emptied: Condvar,
}

#[derive(Default)]
struct State {
    entries: VecDeque<Entry>,
    bytes: usize,
    is_writing: bool,
}

enum Entry {
    Line(String),
    /// This many lines are missing here.
    Gap(u64),
}

impl Queue {
    /// Starts the thread. `describe_gap` makes the line that stands in the place of dropped ones.
    pub(crate) fn start(
        output: Box<dyn Write + Send>,
        describe_gap: impl Fn(u64) -> String + Send + 'static,
    ) -> io::Result<Arc<Queue>> {
        let queue = Arc::new(Queue {
            state: Mutex::default(),
            filled: Condvar::new(),
            emptied: Condvar::new(),
        });
        let writer = Arc::clone(&queue);
        std::thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || writer.write_all(output, describe_gap))?;
        Ok(queue)
    }

    /// Adds a line, or drops it if the queue is full. Never waits for the output.
    pub(crate) fn push(&self, line: String) {
        let mut state = self.lock();
        if state.bytes < BYTES_MAX {
            state.bytes += line.len();
            state.entries.push_back(Entry::Line(line));
        } else {
            DROPPED.fetch_add(1, Ordering::Relaxed);
            match state.entries.back_mut() {
                Some(Entry::Gap(lines)) => *lines += 1,
                _ => state.entries.push_back(Entry::Gap(1)),
            }
        }
        self.filled.notify_one();
    }

    /// Waits until all lines are written, or for this time.
    pub(crate) fn flush(&self, limit: Duration) {
        let is_busy = |state: &mut State| state.is_writing || !state.entries.is_empty();
        drop(self.emptied.wait_timeout_while(self.lock(), limit, is_busy));
    }

    fn write_all(&self, mut output: Box<dyn Write + Send>, describe_gap: impl Fn(u64) -> String) {
        // One write for each line: other writers of a pipe cannot split it, and files are rotated between lines.
        let mut write = |line: &str| output.write_all(line.as_bytes()).and_then(|()| output.flush());
        let mut missing = 0;
        loop {
            let entry = self.next();
            if let Entry::Gap(lines) = entry {
                missing += lines;
            }
            if missing > 0 && write(&describe_gap(missing)).is_ok() {
                missing = 0;
            }
            if let Entry::Line(line) = entry
                && write(&line).is_err()
            {
                DROPPED.fetch_add(1, Ordering::Relaxed);
                missing += 1;
            }
        }
    }

    fn next(&self) -> Entry {
        let mut state = self.lock();
        loop {
            let entry = state.entries.pop_front();
            state.is_writing = entry.is_some();
            if let Some(entry) = entry {
                if let Entry::Line(line) = &entry {
                    state.bytes -= line.len();
                }
                return entry;
            }
            self.emptied.notify_all();
            state = self.filled.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};

    #[test]
    fn a_pipe_that_is_not_read_loses_lines_and_is_told_how_many() {
        const LINES: u64 = 10_000;
        let (reader, writer) = io::pipe().unwrap();
        let queue = Queue::start(Box::new(writer), |lines| format!("gap {lines}\n")).unwrap();
        for number in 0..LINES {
            queue.push(format!("line {number} {}\n", "x".repeat(1000)));
        }
        // Returns although the output is stuck.
        queue.flush(Duration::from_millis(10));

        let (mut next, mut dropped) = (0, 0);
        let mut lines = BufReader::new(reader).lines();
        while next < LINES {
            let line = lines.next().unwrap().unwrap();
            let number: u64 = line.split(' ').nth(1).unwrap().parse().unwrap();
            if line.starts_with("gap") {
                next += number;
                dropped += number;
            } else {
                assert_eq!(number, next);
                next += 1;
            }
        }
        assert_eq!(next, LINES);
        assert!(dropped > LINES / 2 && dropped_lines() >= dropped);
        queue.push("last\n".to_owned());
        assert_eq!(lines.next().unwrap().unwrap(), "last");
    }

    #[test]
    fn lines_that_a_full_disk_refused_are_reported_when_it_has_space() {
        #[derive(Clone, Default)]
        struct Disk(Arc<Mutex<Option<Vec<u8>>>>);
        impl Write for Disk {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                let mut file = self.0.lock().unwrap();
                file.as_mut().ok_or(io::ErrorKind::StorageFull)?.write(bytes)
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        let disk = Disk::default();
        let queue = Queue::start(Box::new(disk.clone()), |lines| format!("gap {lines}\n")).unwrap();
        let log = |line: &str| {
            queue.push(line.to_owned());
            queue.flush(Duration::from_secs(60));
        };
        log("a\n");
        log("b\n");
        *disk.0.lock().unwrap() = Some(Vec::new());
        log("c\n");
        assert_eq!(disk.0.lock().unwrap().as_deref(), Some(&b"gap 2\nc\n"[..]));
    }
}
