//! Requests of etcd's v2 API in the log. Members of version 3.5 publish their attributes and the cluster version with them.

use crate::membership::Error;
use model::pb::membershippb::{Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest};
use model::{Request, V2Request};
use serde::Deserialize;

/// Attributes of a member in the v2 store.
#[derive(Deserialize)]
struct MemberAttributes {
    #[serde(default)]
    name: String,
    #[serde(rename = "clientURLs", default)]
    client_urls: Option<Vec<String>>,
}

/// Converts a request to the one that newer versions propose. Returns `None` for a request that concerns only the v2
/// store, which no longer exists.
pub fn convert_v2_request(request: &V2Request) -> Result<Option<Request>, Error> {
    if request.method != "PUT" {
        return Ok(None);
    }
    if request.path == "/0/version" {
        let ver = request.value.clone();
        return Ok(Some(Request::ClusterVersionSet(ClusterVersionSetRequest { ver })));
    }
    let member = request.path.strip_prefix("/0/members/");
    let Some(member) = member.and_then(|rest| rest.strip_suffix("/attributes")) else {
        return Ok(None);
    };
    let corrupt = |what: &dyn std::fmt::Display| Error::CorruptChange(format!("{}: {what}", request.path));
    let member_id = u64::from_str_radix(member, 16).map_err(|error| corrupt(&error))?;
    let attributes: MemberAttributes =
        serde_json::from_str(&request.value).map_err(|error| corrupt(&error))?;
    Ok(Some(Request::ClusterMemberAttrSet(ClusterMemberAttrSetRequest {
        member_id,
        member_attributes: Some(Attributes {
            name: attributes.name,
            client_urls: attributes.client_urls.unwrap_or_default(),
        }),
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(method: &str, path: &str, value: &str) -> Result<Option<Request>, Error> {
        convert_v2_request(&V2Request {
            id: 1,
            method: method.into(),
            path: path.into(),
            value: value.into(),
        })
    }

    /// Fault: after a migration from etcd 3.5, members have no name and the cluster no version.
    #[test]
    fn attributes_and_version_are_converted() {
        let attributes = r#"{"name":"a","clientURLs":["http://a:2379"]}"#;
        let request = ClusterMemberAttrSetRequest {
            member_id: 0x8e9e05c52164694d,
            member_attributes: Some(Attributes {
                name: "a".into(),
                client_urls: vec!["http://a:2379".into()],
            }),
        };
        assert_eq!(
            convert("PUT", "/0/members/8e9e05c52164694d/attributes", attributes),
            Ok(Some(Request::ClusterMemberAttrSet(request)))
        );
        let version = ClusterVersionSetRequest { ver: "3.5.0".into() };
        assert_eq!(
            convert("PUT", "/0/version", "3.5.0"),
            Ok(Some(Request::ClusterVersionSet(version)))
        );
    }

    #[test]
    fn other_requests_have_no_effect() {
        for (method, path) in [("PUT", "/1/key"), ("SYNC", ""), ("DELETE", "/0/version")] {
            assert_eq!(convert(method, path, ""), Ok(None), "{method} {path}");
        }
        assert!(convert("PUT", "/0/members/x/attributes", "{}").is_err());
        assert!(convert("PUT", "/0/members/7/attributes", "").is_err());
    }
}
