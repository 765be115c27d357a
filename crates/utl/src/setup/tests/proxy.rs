//! The files of the proxies that run next to applications.

use super::*;

fn port(workstation: &Workstation, name: &str) -> String {
    let script = workstation.read(&format!("clients/{name}/proxy.sh"));
    let line = script.lines().find(|line| line.starts_with("address="));
    line.unwrap().rsplit(':').next().unwrap().to_owned()
}

/// Fault: two applications can't share a machine.
#[test]
fn each_proxy_has_a_port_of_its_own() {
    let workstation = Workstation::with("cluster a=10.0.0.1 --client shop,web");
    workstation.run("client proxy").unwrap();
    for name in ["shop", "web"] {
        fs::remove_file(workstation.path(&format!("clients/{name}/proxy.sh"))).unwrap();
    }
    assert!(
        workstation
            .run("installer shop")
            .unwrap_err()
            .contains("setup renew shop")
    );
    workstation.run("client billing").unwrap();
    workstation.run("renew").unwrap();
    let ports = ["billing", "shop", "proxy", "web"].map(|name| port(&workstation, name));
    assert_eq!(ports, ["23791", "23792", "23793", "23794"]);
    assert!(!workstation.path("clients/root/proxy.sh").exists());
    assert!(workstation.run("installer root").is_err());
}

/// Fault: a running application loses its proxy in a renewal, or a leaked certificate gets in through the proxy.
#[test]
fn only_a_revocation_replaces_the_certificate_of_a_proxy() {
    let workstation = Workstation::with(THREE);
    let read = |file: &str| workstation.read(&format!("clients/shop/{file}"));
    let (proxy, leaked) = (read("shop-proxy.pem"), parse(&read("shop.pem")).unwrap());
    workstation.run("renew").unwrap();
    assert_eq!(read("shop-proxy.pem"), proxy);
    let own = "clients/shop/shop-proxy.pem";
    assert!(workstation.accepts(own, own, Purpose::Server, NOW + 3650 * DAY));

    let printed = workstation.run("renew shop --revoke").unwrap();
    assert!(
        printed.contains("Revoked 2 certificates") && !printed.contains("Warning"),
        "{printed}"
    );
    assert_ne!(read("shop-proxy.pem"), proxy);
    assert!(read(LIST).contains(&hex::encode(leaked.serial())));
}

/// Faults: a file that only seems damaged is lost, the advice repairs nothing, or the repair passes for a harmless renewal.
#[test]
fn the_advice_for_an_unusable_proxy_repairs_it() {
    let workstation = Workstation::with(THREE);
    let (certificate, key) = ("clients/shop/shop-proxy.pem", "clients/shop/shop-proxy.key");
    let other_key = workstation.read("clients/shop/shop.key");
    for (file, text) in [(certificate, "garbage"), (key, "garbage"), (key, &other_key)] {
        workstation.write(file, text);
        workstation.run("installer shop").unwrap_err();
        assert!(workstation.run("renew shop").unwrap().contains("move both away"));
        assert_eq!(workstation.read(file), text);

        fs::remove_file(workstation.path(certificate)).unwrap();
        assert!(workstation.run("renew shop").unwrap().contains("move both away"));
        fs::remove_file(workstation.path(key)).unwrap();
        let printed = workstation.run("renew shop").unwrap();
        assert!(printed.contains("shop can't reconnect"), "{printed}");
        workstation.run("installer shop").unwrap();
    }
    assert!(!workstation.run("renew shop").unwrap().contains("Warning"));
}

/// Faults: a renewal overwrites the operator's own files or ones that it can't read, or these block a revocation.
#[test]
fn only_the_setups_own_proxy_certificate_is_replaced() {
    let (company, workstation) = (Workstation::with(THREE), Workstation::with(THREE));
    let (certificate, key) = ("clients/shop/shop-proxy.pem", "clients/shop/shop-proxy.key");
    let is_kept = |line: &str| {
        let before = workstation.read(certificate);
        let printed = workstation.run(line).unwrap();
        printed.contains("NOT replaced") && workstation.read(certificate) == before
    };
    // Not even root can read a link to itself.
    fs::remove_file(workstation.path(key)).unwrap();
    std::os::unix::fs::symlink("shop-proxy.key", workstation.path(key)).unwrap();
    assert!(is_kept("renew shop") && is_kept("renew shop --revoke"));
    fs::remove_file(workstation.path(key)).unwrap();

    workstation.write(certificate, &company.read("members/a/server.pem"));
    let (next, matching) = (
        company.read("members/a/peer.key"),
        company.read("members/a/server.key"),
    );
    for (text, line) in [(next, "renew shop"), (matching, "renew shop --revoke")] {
        workstation.write(key, &text);
        assert!(is_kept(line), "{line}");
        assert_eq!(workstation.read(key), text);
    }
    assert!(!workstation.run("renew shop").unwrap().contains("Warning"));
}

#[test]
fn the_installer_of_an_application_has_only_its_own_keys() {
    let workstation = Workstation::with(THREE);
    let script = workstation.run("installer shop").unwrap();
    for (path, key) in workstation
        .files()
        .iter()
        .filter(|(_, text)| text.contains("PRIVATE"))
    {
        assert_eq!(
            script.contains(key),
            path.parent().unwrap().ends_with("clients/shop"),
            "{path:?}"
        );
    }
    workstation.run("client ann@example.com").unwrap();
    assert!(
        workstation
            .run("installer ann@example.com")
            .unwrap_err()
            .contains("no @")
    );
    assert!(
        workstation
            .run_at("installer shop", NOW + 400 * DAY)
            .unwrap_err()
            .contains("expired")
    );
}
