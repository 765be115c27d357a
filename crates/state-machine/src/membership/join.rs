//! Joining a running cluster.

use crate::membership::{Cluster, Error, Member};

/// Gives the members of `local` (from `--initial-cluster`) their ids in the running cluster, matched by peer URLs.
/// `resolve` replaces the host name of a URL by its address, for members that are configured with different names. It
/// may return the URL unchanged.
pub fn match_member_ids(
    local: &Cluster,
    running: &Cluster,
    mut resolve: impl FnMut(&str) -> String,
) -> Result<Cluster, Error> {
    let mut unmatched: Vec<&Member> = local.members().collect();
    if unmatched.len() != running.members().len() {
        return Err(Error::Mismatch("member count is unequal".into()));
    }
    let mut same = |a: &Member, b: &Member| {
        a.peer_urls == b.peer_urls || {
            let mut resolved = |urls: &[String]| {
                let mut urls: Vec<String> = urls.iter().map(|url| resolve(url)).collect();
                urls.sort();
                urls
            };
            resolved(&a.peer_urls) == resolved(&b.peer_urls)
        }
    };
    let mut members = Vec::new();
    for theirs in running.members() {
        let Some(at) = unmatched.iter().position(|ours| same(ours, theirs)) else {
            let (id, urls) = (theirs.id, theirs.peer_urls.join(","));
            return Err(Error::Mismatch(format!(
                "PeerURLs: no match found for existing member ({id}, [{urls}])"
            )));
        };
        let ours = unmatched.swap_remove(at);
        members.push(Member {
            id: theirs.id,
            is_learner: theirs.is_learner,
            ..ours.clone()
        });
    }
    Ok(Cluster::from_members(running.id(), members))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::InitialCluster;
    use model::{ClusterId, MemberId};

    fn local(initial: &str) -> Cluster {
        Cluster::bootstrap(&InitialCluster::parse(initial).unwrap(), "other-token").unwrap()
    }

    fn running(urls: &[&str]) -> Cluster {
        let member = |(i, url): (usize, &&str)| Member::unnamed(MemberId(i as u64 + 1), vec![(*url).into()]);
        let mut members: Vec<Member> = urls.iter().enumerate().map(member).collect();
        members[0].is_learner = true;
        Cluster::from_members(ClusterId(9), members)
    }

    #[test]
    fn a_joining_member_takes_the_ids_of_the_running_cluster() {
        let local = local("a=http://a:1,b=http://b:1");
        let joined =
            match_member_ids(&local, &running(&["http://b:1", "http://a:1"]), str::to_owned).unwrap();
        assert_eq!(joined.id(), ClusterId(9));
        let b = joined.member_by_name("b").unwrap();
        assert_eq!((b.id, b.is_learner), (MemberId(1), true));
        assert_eq!(joined.member_by_name("a").unwrap().id, MemberId(2));
    }

    #[test]
    fn host_names_match_their_addresses() {
        let resolve = |url: &str| url.replace("localhost", "127.0.0.1");
        let running = running(&["http://127.0.0.1:1"]);
        assert!(match_member_ids(&local("a=http://localhost:1"), &running, resolve).is_ok());
        assert!(match_member_ids(&local("a=http://localhost:1"), &running, str::to_owned).is_err());
    }

    #[test]
    fn a_different_cluster_is_rejected() {
        for (initial, theirs, expected) in [
            (
                "a=http://a:1",
                vec!["http://a:1", "http://b:1"],
                "member count is unequal",
            ),
            (
                "a=http://a:1,c=http://c:1",
                vec!["http://a:1", "http://b:1"],
                "no match found for existing member (2",
            ),
            // A local member matches at most one running member.
            (
                "a=http://a:1,c=http://c:1",
                vec!["http://a:1", "http://a:1"],
                "no match found for existing member (2",
            ),
        ] {
            let error = match_member_ids(&local(initial), &running(&theirs), str::to_owned).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
