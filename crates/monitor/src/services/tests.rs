use super::census::{NAME_BYTES_MAX, REMEMBERED, SERVICES_MAX, Services};
use std::time::Duration;

fn listing(prefixes: &[&str]) -> Services {
    Services::new(&Vec::from_iter(prefixes.iter().map(|prefix| prefix.to_string())))
}

fn count(services: &mut Services, keys: &[impl AsRef<[u8]>]) {
    let mut census = services.census();
    for key in keys {
        census.add(key.as_ref());
    }
    services.update(census, Duration::ZERO);
}

fn shown(services: &Services) -> Vec<(&str, i64)> {
    let series = services.series().into_iter();
    series.map(|series| (series.label, series.instances)).collect()
}

#[test]
fn the_layouts_of_common_frameworks_are_grouped_by_service() {
    let mut services = listing(&["/microservices/", "grpc/", "orders.rpc", "services/"]);
    let keys = [
        "orders.rpc/7587883611715684870",
        "orders.rpc/7587883611715684875",
        "grpc/shop/stock/10.0.0.1:9090",
        "grpc/shop/stock/[::1]:9090",
        "grpc/shop/stock/unix:///run/stock.sock",
        "grpc/shop/stock/http://10.0.0.2:80/v1/",
        "/microservices/hello/5f0c2a1e-host",
        "/microservices/hello.v2/host",
        "services/web/web-1",
        "secret/web/1",
    ];
    count(&mut services, &keys);
    let expected = [
        ("/microservices/hello.v2/", 1),
        ("/microservices/hello/", 1),
        ("grpc/shop/stock/", 4),
        ("orders.rpc/", 2),
        ("services/web/", 1),
    ];
    assert_eq!(shown(&services), expected);
    assert_eq!(services.finding(), None);
}

/// Fault: a key counts twice, an instance's own name becomes a series, or two names get the same label.
#[test]
fn overlapping_prefixes_and_odd_keys_get_one_series_each() {
    let mut services = listing(&["a/", "a/web-", "a/", "flat", "x"]);
    assert_eq!(
        services.census().outermost_prefixes(),
        [&b"a/"[..], b"flat", b"x"]
    );
    let keys: [&[u8]; 7] = [
        b"a/web-1",
        b"a/web-2",
        b"flat1",
        b"x\xff/1",
        b"x%FF/1",
        b"x\"`\n/1",
        "xü/1".as_bytes(),
    ];
    count(&mut services, &keys);
    let expected = [
        ("a/web-", 2),
        ("flat", 1),
        ("x%22%60%0A/", 1),
        ("x%25FF/", 1),
        ("xü/", 1),
        ("x%FF/", 1),
    ];
    assert_eq!(shown(&services), expected);
}

/// Fault: the series of a service ends with its last instance, so that no alert can fire.
#[test]
fn a_service_without_instances_reports_zero() {
    let mut services = listing(&["s/", "s/vital/"]);
    assert!(shown(&services).is_empty());
    count(&mut services, &["s/a/1", "s/b/1"]);
    count(&mut services, &["s/b/1"]);
    for key in ["s/a/1", "s/lock/7b", "other/a/1"] {
        services.expired(key.as_bytes());
    }
    count(&mut services, &["s/b/1"]);
    services.forget_retired(REMEMBERED / 2);
    assert_eq!(shown(&services), [("s/a/", 0), ("s/b/", 1), ("s/vital/", 0)]);
    assert_eq!(
        Vec::from_iter(services.series().iter().map(|series| series.expired)),
        [1, 0, 0]
    );
    assert_eq!(
        services.finding().unwrap().detail,
        "services s/a/, s/vital/ have no instances"
    );

    services.forget_retired(REMEMBERED);
    assert_eq!(shown(&services), [("s/b/", 1), ("s/vital/", 0)]);
    assert_eq!(
        services.finding().unwrap().detail,
        "monitored prefix s/vital/ has no instances"
    );
}

/// Fault: a service whose keys look like those of an election dies without a trace.
#[test]
fn a_service_that_is_named_after_its_lease_leaves_a_zero() {
    let mut services = listing(&["s/"]);
    count(&mut services, &["s/hex/7b"]);
    count(&mut services, &["s/web/1"]);
    services.expired(b"s/hex/7b");
    assert_eq!(shown(&services), [("s/hex/", 0), ("s/web/", 1)]);
    assert_eq!(services.series()[0].expired, 1);
}

/// Fault: a client that invents services floods Prometheus, or displaces the real ones.
#[test]
fn series_are_bounded_and_known_services_keep_theirs() {
    let mut services = listing(&["a/", "b/"]);
    count(&mut services, &["a/real/1"]);
    for (round, omitted) in [(0, SERVICES_MAX + 1), (1, 2 * SERVICES_MAX)] {
        let mut keys = Vec::from_iter((0..2 * SERVICES_MAX).map(|number| format!("a/{round}-{number}/1")));
        keys.extend([
            "a/real/1".into(),
            "b/new/1".into(),
            format!("b/{}/1", "n".repeat(NAME_BYTES_MAX)),
        ]);
        count(&mut services, &keys);
        let shown = shown(&services);
        assert_eq!(shown.len(), SERVICES_MAX + 1);
        assert!(shown.ends_with(&[("a/real/", 1), ("b/new/", 1)]));
        assert_eq!(
            Vec::from_iter(services.omitted()),
            [("a/", omitted as i64), ("b/", 1)]
        );
    }
}
