//! Prerequisites of tests, and how to detect each.

use std::fmt;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::LazyLock;

const PINNED_RUST: &str = include_str!("../../../../config/lint/rust-version").trim_ascii();

/// Names of the browser in distributions.
const BROWSERS: [&str; 4] = [
    "chromium",
    "chromium-browser",
    "google-chrome",
    "google-chrome-stable",
];

/// Being root is not enough in a container, so these try it. The namespaces end with the command.
static HAS_NAMESPACES: LazyLock<bool> = LazyLock::new(|| {
    ["ip", "tc"].into_iter().all(is_in_path) && succeeds("unshare", &["--net", "--mount", "iptables", "-S"])
});
static HAS_MOUNTS: LazyLock<bool> = LazyLock::new(|| {
    ["mkfs.ext4", "fsfreeze"].into_iter().all(is_in_path)
        && succeeds("unshare", &["--mount", "losetup", "--find"])
});

/// Something that a test needs, and that a machine may lack.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Prerequisite {
    /// An environment variable, with a description of its value. If the value is wrong, the test runs and fails.
    Variable {
        name: String,
        value: &'static str,
    },
    Program(String),
    Chromium,
    Namespaces,
    Mounts,
    ExclusiveMachine,
    /// The compiler that CI uses, for tests that depend on the generated code.
    PinnedRust,
}

impl Prerequisite {
    /// Parses an argument of the attribute.
    pub(crate) fn parse(word: &str) -> Result<Prerequisite, String> {
        let variable = |name: &str, value| Prerequisite::Variable {
            name: name.to_owned(),
            value,
        };
        let quoted = word.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        Ok(match (word, quoted) {
            (_, Some(text)) => match text.strip_prefix('$') {
                Some(name) => variable(name, "a value"),
                None => Prerequisite::Program(text.to_owned()),
            },
            ("etcd", _) => variable("ETCD_BIN", "the output of scripts/etcd"),
            ("etcd_3_4", _) => variable("ETCD_3_4_BIN", "the output of scripts/etcd 3.4"),
            ("failpoints", _) => variable("QUORATE_FAILPOINTS_BIN", "a server with the feature failpoints"),
            ("minimal_server", _) => variable(
                "QUORATE_MINIMAL_BIN",
                "a server with only the feature rocksdb-engine",
            ),
            ("python_client", _) => variable("QUORATE_PYTHON", "a Python with the package etcd3"),
            ("axe", _) => variable("QUORATE_AXE", "the file axe.min.js of axe-core"),
            ("chromium", _) => Prerequisite::Chromium,
            ("namespaces", _) => Prerequisite::Namespaces,
            ("pinned_rust", _) => Prerequisite::PinnedRust,
            ("mounts", _) => Prerequisite::Mounts,
            ("exclusive_machine", _) => Prerequisite::ExclusiveMachine,
            _ => return Err(format!("unknown prerequisite {word}: a program needs quotes")),
        })
    }

    /// Returns the environment variable that provides it, if there is one.
    pub(crate) fn variable(&self) -> Option<&str> {
        match self {
            Prerequisite::Variable { name, .. } => Some(name),
            Prerequisite::ExclusiveMachine => Some("QUORATE_ALONE"),
            _ => None,
        }
    }

    /// Returns whether this machine has it.
    pub(crate) fn is_present(&self) -> bool {
        match self {
            Prerequisite::Variable { .. } | Prerequisite::ExclusiveMachine => {
                self.variable().is_some_and(is_set)
            }
            Prerequisite::Program(name) => is_in_path(name),
            Prerequisite::Chromium => BROWSERS.into_iter().any(is_in_path),
            Prerequisite::Namespaces => *HAS_NAMESPACES,
            Prerequisite::Mounts => *HAS_MOUNTS,
            Prerequisite::PinnedRust => {
                let version = Command::new("rustc").arg("--version").output();
                let expected = format!("rustc {PINNED_RUST} ");
                version.is_ok_and(|version| version.stdout.starts_with(expected.as_bytes()))
            }
        }
    }
}

impl fmt::Display for Prerequisite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Prerequisite::Variable { name, value } => write!(f, "{value} in {name}"),
            Prerequisite::Program(name) => write!(f, "{name} in the PATH"),
            Prerequisite::PinnedRust => write!(f, "Rust {PINNED_RUST}"),
            Prerequisite::Chromium => f.write_str("Chromium"),
            Prerequisite::Namespaces => f.write_str("network namespaces (root, iproute2, iptables)"),
            Prerequisite::Mounts => f.write_str("loop devices (root, e2fsprogs)"),
            Prerequisite::ExclusiveMachine => {
                f.write_str("the machine for itself (QUORATE_ALONE=1, --test-threads=1)")
            }
        }
    }
}

/// Returns whether an environment variable is set and not empty.
pub(crate) fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

fn is_in_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .filter_map(|directory| directory.join(program).metadata().ok())
        .any(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn succeeds(program: &str, arguments: &[&str]) -> bool {
    let output = Command::new(program).args(arguments).output();
    output.is_ok_and(|output| output.status.success())
}
