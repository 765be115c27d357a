//! The two programs, in a cluster with three engines.

use crate::{LIMIT, url, with_client};
use quorate::client::Error;
use quorate::pb::etcdserverpb::{PutRequest, RangeRequest};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const QUORATE: &str = env!("CARGO_BIN_EXE_example-quorate");
const QUORATEUTL: &str = env!("CARGO_BIN_EXE_example-quorateutl");
const PORTS: [u16; 3] = [1470, 1472, 1474];

struct Server {
    port: u16,
    dir: PathBuf,
    process: Option<Child>,
}

impl Server {
    /// Writes the configuration file, and returns the flag for it.
    fn configure(&self, engine: &str) -> String {
        let (port, client, peer) = (self.port, url(self.port), url(self.port + 1));
        let cluster = PORTS.map(|port| format!("m{port}={}", url(port + 1))).join(",");
        let text = format!(
            "name: m{port}\ndata-dir: {}\nlog-level: warn\ninitial-cluster: {cluster}\n\
             listen-client-urls: {client}\nadvertise-client-urls: {client}\n\
             listen-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\n\
             storage: {{backend: {engine}}}\n",
            self.dir.display()
        );
        let file = self.dir.with_extension("yaml");
        fs::write(&file, text).unwrap();
        format!("--config-file={}", file.display())
    }

    fn start(&mut self, engine: &str) {
        self.process = Some(Command::new(QUORATE).arg(self.configure(engine)).spawn().unwrap());
    }

    fn stop(&mut self) {
        let mut process = self.process.take().unwrap();
        kill_process(Pid::from_child(&process), Signal::TERM).unwrap();
        process.wait().unwrap();
    }

    fn convert(&self, engine: &str) {
        let dir = self.dir.to_str().unwrap();
        run(
            QUORATEUTL,
            &["convert", "--data-dir", dir, "--storage-backend", engine],
        )
        .unwrap();
    }

    fn example_file(&self) -> PathBuf {
        self.dir.join("member/store/engine.example/example.db")
    }

    fn put(&self, key: &str) -> Result<(), Error> {
        let request = PutRequest {
            key: key.to_owned().into(),
            ..PutRequest::default()
        };
        with_client(self.port, async |client| client.put(request).await.map(drop))
    }

    /// Waits until the member serves, because a read is linearizable.
    fn has(&self, key: &str) -> bool {
        let request = RangeRequest {
            key: key.to_owned().into(),
            ..RangeRequest::default()
        };
        retry(|| with_client(self.port, async |client| client.range(request.clone()).await)).count == 1
    }

    fn save_snapshot(&self, file: &Path) -> Result<(), Error> {
        with_client(self.port, async |client| {
            let (mut stream, mut bytes) = (client.snapshot().await?, Vec::new());
            while let Some(part) = stream.message().await? {
                bytes.extend_from_slice(&part.blob);
            }
            fs::write(file, bytes).unwrap();
            Ok(())
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

/// Returns the output of a program, which is the error if it fails.
fn run(program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(args).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() {
        Ok(text)
    } else {
        Err(text)
    }
}

#[allow(clippy::disallowed_methods, reason = "waits for other processes")]
fn retry<T, E: std::fmt::Debug>(mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + LIMIT;
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "{error:?}"),
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_misspelled_engine_is_answered_with_the_list() {
    let error = run(QUORATE, &["--storage-backend=exmaple"]).unwrap_err();
    assert!(
        error.contains("one of rocksdb, fjall, memory, example"),
        "{error}"
    );
    let error = run(
        QUORATEUTL,
        &["convert", "--data-dir=none", "--storage-backend=exmaple"],
    )
    .unwrap_err();
    assert!(error.contains("one of rocksdb, fjall, example"), "{error}");
}

#[test]
fn a_member_is_converted_repaired_and_restored_among_three_engines() {
    let dir = tempfile::tempdir().unwrap();
    let [mut first, mut second, mut third] = PORTS.map(|port| Server {
        port,
        dir: dir.path().join(port.to_string()),
        process: None,
    });
    first.start("rocksdb");
    second.start("fjall");
    third.start("example");
    retry(|| first.put("saved"));
    assert!(second.has("saved") && third.has("saved"));
    let snapshot = dir.path().join("snapshot.db");
    retry(|| third.save_snapshot(&snapshot));

    // The other members learn the example's limit for keys.
    retry(|| match first.put(&"k".repeat(storage_example::KEY_BYTES_MAX)) {
        Err(Error::Rejected { message, .. }) if message.contains("request is too large") => Ok(()),
        other => Err(other),
    });

    // The settings must match the store, which is converted in either direction.
    first.stop();
    let refusal = run(QUORATE, &[&first.configure("example")]).unwrap_err();
    assert!(refusal.contains("has the storage engine rocksdb"), "{refusal}");
    first.convert("example");
    run(QUORATE, &["check", &first.configure("example")]).unwrap();
    first.start("example");
    retry(|| first.put("later"));
    assert!(first.has("saved") && third.has("later") && first.example_file().exists());
    third.stop();
    third.convert("rocksdb");
    third.start("rocksdb");
    assert!(third.has("later") && !third.example_file().exists());

    // Both remaining sources of a repair have other engines.
    first.stop();
    let mut bytes = fs::read(first.example_file()).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(first.example_file(), bytes).unwrap();
    first.start("example");
    assert!(first.has("later") && first.dir.join("member/repair").exists());

    drop((second, third));
    first.stop();
    let (snapshot, settings) = (snapshot.to_str().unwrap(), first.configure("example"));
    run(QUORATEUTL, &["member", "restore", "--alone", snapshot, &settings]).unwrap();
    assert!(first.example_file().exists());
    first.start("example");
    assert!(first.has("saved") && !first.has("later"));
}
