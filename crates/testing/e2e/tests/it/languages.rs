//! Programs in other languages, with their usual etcd clients.

use e2e::Cluster;
use prerequisites::needs;
use std::path::Path;
use std::process::Command;

fn run(command: &mut Command) {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&text)
    );
}

fn programs() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/programs"))
}

/// Go's clientv3 with Mutex, Election and STM, as used by Kubernetes and most services.
#[needs("go")]
#[tokio::test(flavor = "multi_thread")]
async fn go_client_works() {
    let cluster = Cluster::start(3).await;
    run(Command::new("go")
        .args(["run", "-mod=mod", "."])
        .current_dir(programs().join("go"))
        .env("GOFLAGS", "-modcacherw")
        .env("ENDPOINTS", cluster.endpoints().join(",")));
}

/// Catches messages that protobuf libraries of other languages encode or decode differently.
#[needs(python_client)]
#[tokio::test(flavor = "multi_thread")]
async fn python_client_works() {
    let python = std::env::var_os("QUORATE_PYTHON").expect("QUORATE_PYTHON names an interpreter");
    let cluster = Cluster::start(3).await;
    let members = &cluster.members;
    run(Command::new(python)
        .arg(programs().join("python/main.py"))
        .env("PORT", members[0].client_port.to_string()));
}

/// Fault: the manual's lock admits a second holder, or its holder doesn't notice a loss.
#[needs(python_client)]
#[tokio::test(flavor = "multi_thread")]
async fn the_lock_module_for_python_works() {
    let python = std::env::var_os("QUORATE_PYTHON").expect("QUORATE_PYTHON names an interpreter");
    let tutorial = programs().join("../../../../docs/apps/code/python");
    // The two Python clients need different versions of protobuf.
    let environment = tempfile::tempdir().unwrap();
    run(Command::new(python).args(["-m", "venv"]).arg(environment.path()));
    let python = environment.path().join("bin/python");
    run(Command::new(&python)
        .args(["-m", "pip", "install", "--quiet", "--requirement"])
        .arg(tutorial.join("requirements.txt")));
    let cluster = Cluster::start(1).await;
    let script = |path| {
        let mut command = Command::new(&python);
        command
            .arg("-B")
            .arg(path)
            .env("PYTHONPATH", &tutorial)
            .env("CTL", e2e::binary("QUORATECTL_BIN", "quoratectl"))
            .env("PORT", cluster.members[0].client_port.to_string());
        command
    };
    run(&mut script(programs().join("python/lock.py")));
    run(script(tutorial.join("lock.py"))
        .args(["worker", "0"])
        .env("ETCDCTL_ENDPOINTS", &cluster.endpoints()[0]));
}
