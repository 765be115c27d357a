//! Tests of the headers that identify members.

use http::{HeaderMap, Request};
use model::{ClusterId, MemberId};
use peer::Identity;
use peer::rafthttp::headers::{check, is_addressed_to, sign};
use state_machine::membership::Version;

fn identity(cluster: u64, member: u64) -> Identity {
    Identity {
        cluster: ClusterId(cluster),
        member: MemberId(member),
        version: "3.7.1".to_owned(),
        peer_urls: vec!["http://a:1".to_owned(), "http://b:2".to_owned()],
    }
}

fn headers(from: &Identity) -> HeaderMap {
    let url = "http://h:1".parse().unwrap();
    let request = sign(Request::get("/"), from, MemberId(2), &url).body(()).unwrap();
    request.headers().clone()
}

#[test]
fn members_identify_themselves() {
    let headers = headers(&identity(0xabc, 0x1f));
    assert_eq!(headers["X-Server-From"], "1f");
    assert_eq!(headers["X-Etcd-Cluster-ID"], "abc");
    assert_eq!(headers["X-PeerURLs"], "http://a:1,http://b:2");
    assert_eq!(headers["host"], "h:1");
    let sender = check(&headers, &identity(0xabc, 2)).unwrap();
    assert_eq!((sender.member, sender.peer_urls.len()), (MemberId(0x1f), 2));
    assert!(is_addressed_to(&headers, &identity(0xabc, 2)));
    assert!(!is_addressed_to(&headers, &identity(0xabc, 3)));
}

/// etcd panics on an unreadable version and on a URL that Go cannot parse.
#[test]
fn invalid_headers_are_not_sent() {
    let mut identity = identity(1, 1);
    identity.version = "next".to_owned();
    identity.peer_urls.push("http://a b".to_owned());
    let headers = headers(&identity);
    assert!(!headers.contains_key("X-Server-Version") && !headers.contains_key("X-PeerURLs"));
}

#[test]
fn requests_of_other_clusters_and_versions_are_rejected() {
    let receiver = identity(0xabc, 2);
    assert_eq!(
        check(&headers(&identity(0xdef, 1)), &receiver),
        Err("cluster ID mismatch")
    );
    let mut changed = headers(&identity(0xabc, 1));
    for (name, value) in [
        ("X-Server-Version", "2.3.0"),
        ("X-Server-Version", "text"),
        ("X-Min-Cluster-Version", "3.8.0"),
        ("X-Min-Cluster-Version", "text"),
    ] {
        let before = changed.insert(name, value.parse().unwrap()).unwrap();
        assert_eq!(
            check(&changed, &receiver),
            Err("incompatible version"),
            "{name}: {value}"
        );
        changed.insert(name, before);
    }
    assert_eq!(
        check(&changed, &receiver).unwrap().version,
        Version {
            major: 3,
            minor: 7,
            patch: 1
        }
    );
    assert_eq!(check(&HeaderMap::new(), &receiver), Err("incompatible version"));
    changed.insert("X-PeerURLs", "http://a:1,nonsense".parse().unwrap());
    assert_eq!(check(&changed, &receiver).unwrap().peer_urls, ["http://a:1"]);
}

#[test]
fn supported_versions_are_those_that_messages_name() {
    let is_supported = |version: &str| peer::rafthttp::is_supported(version.parse().unwrap());
    assert!(
        ["3.5.0", "3.7.1", "3.8.0-alpha.0", "3.8.12"]
            .into_iter()
            .all(is_supported)
    );
    assert!(!["3.4.37", "3.9.0-alpha.0", "4.0.0"].into_iter().any(is_supported));
    assert_eq!(peer::rafthttp::SUPPORTED_ETCD, "3.5 to 3.8");
}
