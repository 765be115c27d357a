//! A small data set with something for every page of the console.

use lease::lock::Queue;
use model::LeaseId;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{LeaseGrantRequest, PutRequest};

/// Prefix of all keys.
pub(crate) const PREFIX: &str = "sample/";
/// Lifetime of the sessions, in seconds.
const SESSION_TTL: i64 = 3600;

/// Keys and values in the order of their puts. A repeated key has a history.
const VALUES: &[(&str, &str)] = &[
    ("config/limits", r#"{"requests": 500, "burst": 50}"#),
    ("config/features/search", "off"),
    ("config/features/checkout", "on"),
    (
        "config/database",
        "host: db.shop.example\nport: 5432\npool:\n  size: 20\n",
    ),
    ("config/limits", r#"{"requests": 800, "burst": 50}"#),
    ("config/features/search", "on"),
    (
        "config/limits",
        r#"{"requests": 800, "burst": 100, "regions": ["eu", "us"]}"#,
    ),
    ("users/ada", r#"{"name": "Ada", "city": "London"}"#),
    ("users/mei", r#"{"name": "Mei", "city": "上海"}"#),
];

/// Writes the keys, and returns a description of them.
pub(crate) async fn write(client: &Client) -> rpc_client::Result<String> {
    let put = |key: String, value: String, lease| {
        client.put(PutRequest {
            key: format!("{PREFIX}{key}").into(),
            value: value.into(),
            lease,
            ..Default::default()
        })
    };
    for (key, value) in VALUES {
        put((*key).to_owned(), (*value).to_owned(), 0).await?;
    }
    for number in 1..=3 {
        let request = LeaseGrantRequest {
            ttl: SESSION_TTL,
            id: 0,
        };
        let lease = client.lease_grant(request).await?.id;
        let name = format!("web-{number}");
        let address = format!(r#"{{"address": "10.0.0.{number}", "port": 8080}}"#);
        put(format!("services/{name}"), address, lease).await?;
        // The service Election would wait until this candidate leads.
        let election = Queue::new(format!("{PREFIX}elections/scheduler").as_bytes());
        client.txn(election.join(LeaseId(lease), name.into())).await?;
    }
    Ok(format!(
        "Sample data is below {PREFIX}. Try: tree {PREFIX}, history {PREFIX}config/limits, search 10.0.0.2"
    ))
}
