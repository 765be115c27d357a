//! Compares Quorate with the etcd in `ETCD_BIN`. `QUORATE_SEEDS=0..500` selects a longer run.

mod check;
mod settings;
mod wire;

use compare::start_diff::{Case, Product, certificates, observe};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// Variations whose result depends on the version of Go and on its compatibility settings before 1.25.
const NEEDS_CURRENT_GO: &[&str] = &["explicit policy"];

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).map(PathBuf::from)
}

fn quorate() -> Product {
    let built = |name| {
        std::env::current_exe()
            .unwrap()
            .parent()
            .unwrap()
            .with_file_name(name)
    };
    Product {
        server: variable("QUORATE_BIN").unwrap_or_else(|| built("quorate")),
        tool: variable("QUORATECTL_BIN").unwrap_or_else(|| built("quoratectl")),
    }
}

fn etcd_minor(etcd: &Path) -> u32 {
    let version = Command::new(etcd).arg("--version").output().unwrap().stdout;
    let version = String::from_utf8(version).unwrap();
    version.split('.').nth(1).unwrap().parse().unwrap()
}

fn has_current_go(etcd: &Product) -> bool {
    let output = Command::new(&etcd.server).arg("--version").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let minor = text
        .split_once("Go Version: go1.")
        .unwrap()
        .1
        .split(['.', '\n'])
        .next();
    minor.unwrap().parse::<u32>().unwrap() >= 25
}

fn cases() -> Vec<Case> {
    let mut cases = certificates::single();
    cases.extend(support::seeds(0..20).map(certificates::random));
    cases
}

/// Fault: a certificate, key or file has another effect than in etcd.
#[prerequisites::needs(etcd)]
#[test]
fn certificates_have_the_same_effect_as_in_etcd() {
    let server = variable("ETCD_BIN").expect("ETCD_BIN names an etcd");
    let tool = server.with_file_name("etcdctl");
    let (etcd, quorate) = (Product { server, tool }, quorate());
    let everything = observe(&etcd, &certificates::plain());
    assert_eq!(everything.len(), 6, "a probe does not work: {everything:?}");
    let mut cases = cases();
    if !has_current_go(&etcd) {
        cases.retain(|case| !NEEDS_CURRENT_GO.iter().any(|name| case.name.contains(name)));
    }
    println!("{} cases", cases.len());
    let (queue, differences) = (Mutex::new(cases.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    let work = || {
        while let Some(case) = next() {
            let theirs = observe(&etcd, case.corrected.as_deref().unwrap_or(case));
            let ours = observe(&quorate, case);
            let is_right = match case.allowed_difference {
                Some(_) => ours == everything && theirs != everything,
                None => ours == theirs,
            };
            let report = format!("{}: etcd {theirs:?}, Quorate {ours:?}", case.name);
            println!("{} {report}", if is_right { "ok" } else { "DIFFERENT" });
            differences.lock().unwrap().extend((!is_right).then_some(report));
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(work))));
    assert_eq!(differences.into_inner().unwrap(), [""; 0]);
}
