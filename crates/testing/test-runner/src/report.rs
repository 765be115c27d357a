//! Prints results in the format of `cargo test`.

use crate::running::{Finished, Outcome};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

pub(crate) struct Report {
    times: File,
    passed: usize,
    failed: usize,
    ignored: usize,
}

impl Report {
    pub(crate) fn begin(tests: usize, times: &Path) -> io::Result<Report> {
        println!("running {tests} tests");
        Ok(Report {
            times: File::create(times)?,
            passed: 0,
            failed: 0,
            ignored: 0,
        })
    }

    pub(crate) fn add(&mut self, test: &Finished) -> io::Result<()> {
        let name = &test.name;
        match &test.outcome {
            Outcome::Passed => {
                self.passed += 1;
                println!("test {name} ... ok");
            }
            Outcome::Ignored { reason } => {
                self.ignored += 1;
                println!("test {name} ... ignored, {reason}");
            }
            Outcome::Failed { cause, output } => {
                self.failed += 1;
                println!("test {name} ... FAILED\n---- {name} stdout ----\n{cause}");
                // Marked, so that the test's own result is not counted a second time.
                for line in output.lines().filter(|line| !line.is_empty()) {
                    println!("| {line}");
                }
            }
        }
        let cpu_seconds = test.cpu_time.as_secs_f64();
        let seconds = test.elapsed.as_secs_f64();
        writeln!(self.times, "{cpu_seconds:.2}\t{seconds:.2}\t{name}")
    }

    pub(crate) fn end(self, left_out: usize) -> ExitCode {
        let (verdict, status) = match self.failed {
            0 => ("ok", ExitCode::SUCCESS),
            _ => ("FAILED", ExitCode::FAILURE),
        };
        println!(
            "test result: {verdict}. {} passed; {} failed; {} ignored; 0 measured; {left_out} filtered out",
            self.passed, self.failed, self.ignored
        );
        status
    }
}
