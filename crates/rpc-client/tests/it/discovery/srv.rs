//! Tests of SRV records from a fake DNS server.

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use rpc_client::discovery::Resolver;
use tokio::net::UdpSocket;

/// DNS names, and priority, weight and port of their records.
type Table = &'static [(&'static str, &'static [(u16, u16, u16)])];

/// Returns a resolver that queries a fake DNS server with these records. All targets are localhost.
async fn resolver(table: Table) -> Resolver {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let port = socket.local_addr().unwrap().port();
    tokio::spawn(async move {
        let mut buffer = [0; 1500];
        while let Ok((len, client)) = socket.recv_from(&mut buffer).await {
            let answer = answer(&buffer[..len], table);
            socket.send_to(&answer, client).await.unwrap();
        }
    });
    let mut connection = ConnectionConfig::udp();
    connection.port = port;
    let server = NameServerConfig::new("127.0.0.1".parse().unwrap(), true, vec![connection]);
    let mut config = ResolverConfig::from_name_servers(vec![server]);
    for domain in ["other.test", "svc.test"] {
        config.add_search(domain.parse().unwrap());
    }
    let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    Resolver::from_resolver(builder.build().unwrap())
}

/// Encodes a DNS response: the query's header and question, and a record for each table entry (RFC 1035, section 4).
fn answer(query: &[u8], table: Table) -> Vec<u8> {
    let mut labels = Vec::new();
    let mut at = 12;
    while query[at] > 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8_lossy(&query[at + 1..end]).into_owned());
        at = end;
    }
    let name = labels.join(".");
    let records = table
        .iter()
        .find(|(known, _)| *known == name)
        .map_or(&[][..], |(_, records)| records);
    let mut out = query[..2].to_vec();
    // Flags: response, recursion available. Code 3 is NXDOMAIN.
    out.extend([0x81, if records.is_empty() { 0x83 } else { 0x80 }]);
    out.extend([0, 1, 0, records.len() as u8, 0, 0, 0, 0]);
    out.extend_from_slice(&query[12..at + 5]);
    for (priority, weight, port) in records {
        let target = b"\x09localhost\x00";
        // Pointer to the question's name, type SRV, class IN, TTL 60 seconds.
        out.extend([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 60]);
        out.extend((6 + target.len() as u16).to_be_bytes());
        for number in [priority, weight, port] {
            out.extend(number.to_be_bytes());
        }
        out.extend_from_slice(target);
    }
    out
}

#[tokio::test]
async fn the_local_member_is_recognized_by_its_address() {
    let resolver = resolver(&[(
        "_etcd-server._tcp.example.com",
        &[(0, 0, 2380), (0, 0, 12380), (0, 0, 22380)],
    )])
    .await;
    let advertised = ["http://127.0.0.1:12380".to_owned()];
    let found = resolver
        .initial_cluster("example.com", "", "m1", &advertised)
        .await
        .unwrap();
    assert_eq!(
        found,
        "0=http://localhost:2380,m1=http://localhost:12380,1=http://localhost:22380"
    );
}

#[tokio::test]
async fn records_are_looked_up_with_suffix_and_for_tls() {
    let resolver = resolver(&[
        ("_etcd-server-ssl-blue._tcp.example.com", &[(0, 0, 2380)]),
        (
            "_etcd-client-ssl-blue._tcp.example.com",
            &[(1, 0, 2379), (0, 5, 3379)],
        ),
        ("_etcd-client-blue._tcp.example.com", &[(0, 0, 4379)]),
    ])
    .await;
    let advertised = ["https://127.0.0.1:2380".to_owned()];
    let found = resolver
        .initial_cluster("example.com", "blue", "m1", &advertised)
        .await
        .unwrap();
    assert_eq!(found, "m1=https://localhost:2380");
    let clients = resolver.client_endpoints("example.com", "blue").await.unwrap();
    let urls: Vec<String> = clients.iter().map(|record| record.url()).collect();
    assert_eq!(
        urls,
        [
            "https://localhost:3379",
            "https://localhost:2379",
            "http://localhost:4379"
        ],
        "in order of priority"
    );
    assert_eq!((clients[0].priority, clients[0].weight), (0, 5));
}

#[tokio::test]
async fn a_scheme_mismatch_of_the_local_member_is_an_error() {
    let resolver = resolver(&[("_etcd-server._tcp.example.com", &[(0, 0, 2380)])]).await;
    let advertised = ["https://127.0.0.1:2380".to_owned()];
    let error = resolver
        .initial_cluster("example.com", "", "m1", &advertised)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("scheme mismatch with expected peer https://127.0.0.1:2380"),
        "{error}"
    );
}

#[tokio::test]
async fn errors_contain_the_dns_name() {
    let resolver = resolver(&[]).await;
    let error = resolver
        .client_endpoints("example.com", "")
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("_etcd-client._tcp.example.com"), "{error}");
}

#[tokio::test]
async fn a_domain_without_a_final_dot_is_completed_from_the_search_list() {
    let resolver = resolver(&[("_etcd-client._tcp.blue.svc.test", &[(0, 0, 2379)])]).await;
    for domain in ["blue", "blue.svc.test", "blue.svc.test."] {
        let found = resolver.client_endpoints(domain, "").await.unwrap();
        assert_eq!(found[0].url(), "http://localhost:2379");
    }
    assert!(resolver.client_endpoints("blue.", "").await.is_err());
}
