//! The build scripts on machines that differ from this one. Shell functions stand in for the system's programs.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Runs bash in the root of the repository, with this build cache. Returns whether it succeeded, and its output.
fn bash(cache: &Path, script: &str) -> (bool, String) {
    let output = Command::new("bash")
        .args(["-c", script])
        .current_dir(crate::root())
        .env("QUORATE_CACHE", cache)
        .env_remove("CARGO_TARGET_DIR")
        .output()
        .expect("bash starts");
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

/// Asks for packages on a system that has only this package manager, and no `sudo`. The manager prints its arguments
/// and ends with `status`.
fn install(manager: &str, user: u32, status: u8, packages: &str) -> (bool, String) {
    let cache = tempfile::tempdir().unwrap();
    let script = format!(
        r#". scripts/lib/prepare
        command() {{ [ "$2" = {manager} ]; }}
        id() {{ echo {user}; }}
        env() {{ echo "${{*:2}}"; return {status}; }}
        MISSING=({packages})
        install_missing
        cat "$CACHE/install.log""#
    );
    bash(cache.path(), &script)
}

/// Fault: Fedora or Arch is asked for a package by Debian's name, or for no package at all.
#[test]
fn packages_have_the_names_of_the_distribution() {
    let packages = "g++ libclang-dev etcd-client etcd-server make";
    for (manager, command) in [
        ("dnf", "dnf install -y clang-devel etcd gcc-c++ make\n"),
        ("pacman", "pacman -S --needed --noconfirm clang etcd gcc make\n"),
    ] {
        let (success, text) = install(manager, 0, 0, packages);
        assert!(success && text.ends_with(command), "{text}");
    }
}

/// Fault: a user who cannot install packages is not told what to do.
#[test]
fn failed_installation_names_the_command() {
    for (manager, user, advice) in [
        ("dnf", 1000, "run `dnf install gcc-c++` as root"),
        ("pacman", 0, "run `pacman -Syu --needed gcc` as root"),
        (
            "zypper",
            0,
            "install g++ (Debian's names) with your system's package manager",
        ),
    ] {
        let (success, text) = install(manager, user, 1, "g++");
        assert!(!success && text.contains(advice), "{text}");
    }
}

/// Fault: an upgrade makes a cluster discard its history, or a new installation fills up. The latter also happens if the
/// packaged configuration changes without its checksum in the script.
#[test]
fn only_a_new_installation_of_the_package_compacts_when_full() {
    for (arguments, before, expected) in [
        ("configure ''", ":", "1"),
        ("1", ":", "1"),
        ("configure 0.5.0", ":", "0"),
        ("2", ":", "0"),
        ("abort-remove", ":", "0"),
        ("1", "mkdir var/lib/quorate/member", "0"),
        (
            "configure ''",
            "echo 'wal-dir: /wal' >>etc/quorate/quorate.yaml",
            "0",
        ),
    ] {
        let root = tempfile::tempdir().unwrap();
        let script = format!(
            r#"package=$PWD/config/package
            cd "$QUORATE_CACHE" && mkdir -p etc/quorate var/lib/quorate || exit
            cp "$package/quorate.yaml" etc/quorate && {before}
            (echo 'getent() {{ :; }}'; sed -E 's#/(etc|var|run)/#./\1/#g' "$package/postinstall") >postinstall
            sh postinstall {arguments} && sh postinstall {arguments} &&
                grep -c '^compact-when-full: true$' etc/quorate/quorate.yaml"#
        );
        let (_, text) = bash(root.path(), &script);
        assert_eq!(text.trim(), expected, "{arguments}, {before}");
    }
}

/// Fault: the scripts begin to build a server on macOS, and fail minutes later in a compiler.
#[test]
fn other_systems_are_sent_to_the_client() {
    let cache = tempfile::tempdir().unwrap();
    let (success, text) = bash(cache.path(), "uname() { echo Darwin; }; . scripts/lib/prepare");
    assert!(!success && text.contains("--path crates/ctl"), "{text}");
}

/// Fault: the parts that failed on a full disk make the next run fail as well.
#[test]
fn rocksdb_continues_after_a_full_disk() {
    let cache = tempfile::tempdir().unwrap();
    let compiler = cache.path().join("compiler");
    // The last argument is the object file.
    let program = "#!/usr/bin/env bash\n[ \"$1\" = --version ] || { [ \"$FREE\" != 0 ] && : >\"${!#}\"; }\n";
    std::fs::write(&compiler, program).unwrap();
    std::fs::set_permissions(&compiler, std::fs::Permissions::from_mode(0o755)).unwrap();
    let compile = |free_kilobytes: u32| {
        let script = format!(
            r#"df() {{ printf '\n- - - %s\n' "$FREE"; }}
            nproc() {{ echo 8; }}
            export -f df nproc
            FREE={free_kilobytes} CXX=$QUORATE_CACHE/compiler scripts/rocksdb"#
        );
        bash(cache.path(), &script)
    };
    let (success, text) = compile(0);
    assert!(!success && text.contains("is full: free 4 GB"), "{text}");
    let (success, text) = compile(9_000_000);
    assert!(success && text.contains("RocksDB compiled"), "{text}");
}

/// Fault: the total hides a skipped test or a crashed binary, or counts the output of a test as results.
#[test]
fn summary_adds_up_all_test_binaries() {
    let cache = tempfile::tempdir().unwrap();
    let log = "     Running tests/a.rs (a)\nrunning 4 tests\ntest slow ... ignored, needs Go\ntest bad ... FAILED\n\
               running 1 test\ntest result: ok. 1 passed; 0 failed; 0 ignored; 0 measured\n\
               test result: FAILED. 2 passed; 1 failed; 1 ignored; 0 measured\n     \
               Running tests/b.rs (b)\nrunning 9 tests\n   \
               Doc-tests c\nrunning 5 tests\ntest result: ok. 5 passed; 0 failed; 0 ignored; 0 measured\n";
    std::fs::write(cache.path().join("log"), log).unwrap();
    let (success, text) = bash(cache.path(), "scripts/lib/test-summary $QUORATE_CACHE/log");
    assert!(!success);
    assert_eq!(
        text,
        "skipped: slow, needs Go\nfailed: bad\nfailed: tests/b.rs (b) ended without a result\n\
         7 passed, 2 failed, 1 skipped\n"
    );
}

/// Fault: a wrong `ETCD_BIN` is replaced silently, so that another version is tested than the one asked for.
#[test]
fn chosen_etcd_is_checked() {
    let cache = tempfile::tempdir().unwrap();
    for (version, tools, usable, expected) in [
        ("3.4.23", "etcdctl", false, "it is older than 3.5"),
        ("3.7.1", "etcdctl", false, "etcdutl is not beside it"),
        ("3.7.1", "etcdutl", true, "/etcd\n"),
    ] {
        let script = format!(
            r#"export ETCD_BIN=$QUORATE_CACHE/etcd
            printf '#!/bin/sh\necho etcd Version: {version}\n' >"$ETCD_BIN"
            chmod +x "$ETCD_BIN" && cp "$ETCD_BIN" "$QUORATE_CACHE/{tools}" && scripts/etcd"#
        );
        let (success, text) = bash(cache.path(), &script);
        assert!(success == usable && text.contains(expected), "{text}");
    }
}

/// Fault: a release has failpoints or seeded bugs. The tests cannot notice it, because their build has both.
#[test]
fn releases_have_no_features_for_tests() {
    let cache = tempfile::tempdir().unwrap();
    let tree = "cargo tree --offline --locked -p server -p ctl -p utl --edges normal --prefix none --format '{p} [{f}]'";
    let (success, text) = bash(cache.path(), tree);
    assert!(success, "{text}");
    let line = text.lines().find(|line| line.starts_with("support "));
    assert!(line.is_some_and(|line| line.contains(" []")), "{line:?}");
    for file in ["scripts/release", "scripts/image", "Dockerfile"] {
        let text = crate::read(Path::new(file)).expect(file);
        assert!(
            !text.contains("failpoint") && !text.contains("--all-features"),
            "{file}"
        );
    }
}

/// Fault: `cargo install` compiles a crate, and all that depend on it, once for each program.
#[test]
fn programs_share_their_compiled_dependencies() {
    let cache = tempfile::tempdir().unwrap();
    let builds = |package: &str| -> BTreeSet<String> {
        let tree = format!(
            "cargo tree --quiet --offline --locked -p {package} --edges no-dev --prefix none --format '{{p}} [{{f}}]'"
        );
        let (success, text) = bash(cache.path(), &tree);
        assert!(success, "{text}");
        text.lines()
            .map(|line| line.trim_end_matches(" (*)").to_owned())
            .collect()
    };
    let server = builds("server");
    for tool in ["ctl", "utl"] {
        let mut own = &builds(tool) - &server;
        own.retain(|build| {
            let (package, _) = build.split_once('[').unwrap();
            server.iter().any(|other| other.starts_with(package))
        });
        assert!(
            own.is_empty(),
            "{tool} lacks features that the server has, add them to shared-features: {own:#?}"
        );
    }
}

/// Fault: `quorateutl` does not build on Apple Silicon, because raft-proto rejects the protoc that Homebrew installs.
#[test]
fn a_current_protoc_is_accepted_where_none_is_bundled() {
    let cache = tempfile::tempdir().unwrap();
    let protoc = |installed: &str, arguments: &str| {
        let script = format!(
            r#"uname() {{ echo Darwin arm64; }}
            [ -z "{installed}" ] || protoc() {{ echo libprotoc {installed}; }}
            PATH=$QUORATE_CACHE
            . scripts/lib/protoc {arguments}"#
        );
        bash(cache.path(), &script)
    };
    let (success, text) = protoc("", "a.proto");
    assert!(!success && text.contains("brew install protobuf"), "{text}");
    assert_eq!(protoc("29.3", "--version").1, "libprotoc 3.29.3\n");
    assert_eq!(protoc("3.21.12", "--version").1, "libprotoc 3.21.12\n");
}

/// Fault: the check passes without having looked at any advisory.
#[test]
fn advisories_fail_without_their_list() {
    let cache = tempfile::tempdir().unwrap();
    let (success, text) = bash(
        cache.path(),
        "cp -r scripts $QUORATE_CACHE && $QUORATE_CACHE/scripts/checks/advisories",
    );
    assert!(!success && text.contains("advisories.tsv is missing"), "{text}");
}

/// Fault: the image does not build from a clone made with the defaults of Git for Windows.
#[test]
fn a_windows_clone_has_the_same_bytes() {
    let cache = tempfile::tempdir().unwrap();
    let script = "for convert in true false; do
            git -c core.autocrlf=$convert checkout-index --all --prefix=$QUORATE_CACHE/$convert/ || exit
        done
        diff --recursive --brief $QUORATE_CACHE/true $QUORATE_CACHE/false";
    assert_eq!(bash(cache.path(), script), (true, String::new()));
}

/// Fault: a clang without C++ headers is preferred to a g++ that works, or no package is named.
#[test]
fn rocksdb_needs_a_compiler_that_works() {
    let cache = tempfile::tempdir().unwrap();
    let compile = |gcc: &str| {
        let script = format!(
            "clang++() {{ false; }}; c++() {{ false; }}; g++() {{ {gcc}; }}
            export -f clang++ c++ g++
            env -u CXX NUM_JOBS=32 scripts/rocksdb"
        );
        bash(cache.path(), &script)
    };
    let (success, text) = compile("false");
    assert!(!success && text.contains("install the package g++"), "{text}");
    let (success, text) = compile(r#"[[ ${!#} != *.tmp ]] || : >"${!#}""#);
    assert!(success && text.contains("with g++"), "{text}");
}

/// Fault: versions are compared as text, which puts 1.99 after 1.100, or an old tool fails later with an error of its own.
#[test]
fn a_tool_that_is_too_old_is_named() {
    let cache = tempfile::tempdir().unwrap();
    for (tool, output, check, complaint) in [
        ("go", "go1.9.7", "need_go", "Go 1.9.7 is too old"),
        ("go", "", "need_go", "or newer is needed: see https://go.dev"),
        ("node", "v8.17.0", "need_node", "Node.js 8.17.0 is too old"),
        (
            "python3",
            "Python 3.9.2",
            "need_python",
            "Python 3.9.2 is too old",
        ),
        ("rustc", "rustc 1.99.0", "prepare_rust", "Rust 1.99.0 is too old"),
    ] {
        let script = format!(". scripts/lib/prepare; {tool}() {{ echo {output}; }}; {check}");
        let (success, text) = bash(cache.path(), &script);
        assert!(!success && text.contains(complaint), "{text}");
    }
    let (success, text) = bash(
        cache.path(),
        ". scripts/lib/prepare; go() { echo go1.100.1; }; need_go",
    );
    assert!(success, "{text}");
}
