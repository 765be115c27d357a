//! Certificate policies (RFC 5280, section 6.1). Any policy is acceptable, so a chain fails only if one of its CAs
//! requires a policy and none is valid from the root to the leaf.

use crate::Certificate;
use std::collections::{BTreeMap, BTreeSet};

const ANY_POLICY: &[u8] = b"\x55\x1d\x20\x00";

/// The four extensions about policies. The limits count certificates further down the chain.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Policies {
    pub(crate) asserted: BTreeSet<Vec<u8>>,
    /// Policies of the issuer, and their names in the certificates below.
    pub(crate) mappings: Vec<(Vec<u8>, Vec<u8>)>,
    pub(crate) require_explicit: Option<u64>,
    pub(crate) inhibit_mapping: Option<u64>,
    pub(crate) inhibit_any: Option<u64>,
}

/// Returns whether a chain, from the leaf to the root, meets the policy requirements of its CAs.
///
/// The RFC keeps a tree of policies. Its last level alone decides whether the tree is empty, so `expected` holds only the
/// policies with which the next certificate can continue that level.
pub(crate) fn are_valid(chain: &[&Certificate]) -> bool {
    // The extensions of the root do not count.
    let [leaf, intermediates @ .., _root] = chain else {
        return true;
    };
    let mut expected = BTreeSet::from([ANY_POLICY]);
    let mut all_assert = true;
    let [mut until_explicit, mut until_no_mapping, mut until_no_any] = [u64::MAX; 3];
    for certificate in intermediates.iter().rev() {
        let own = &certificate.extensions.policies;
        let is_self_issued = certificate.issuer == certificate.subject;
        let valid = continued(&expected, own, until_no_any > 0 || is_self_issued);
        all_assert &= !own.asserted.is_empty();

        let mut mapped: BTreeMap<&[u8], Vec<&[u8]>> = BTreeMap::new();
        for (from, to) in &own.mappings {
            if all_assert && until_no_mapping > 0 && (from == ANY_POLICY || to == ANY_POLICY) {
                return false;
            }
            mapped.entry(from).or_default().push(to);
        }
        expected = valid
            .iter()
            .copied()
            .filter(|policy| !mapped.contains_key(policy))
            .collect();
        // While anyPolicy is valid, every policy continues the level, with or without a mapping.
        if until_no_mapping > 0 {
            expected.extend(valid.iter().filter_map(|policy| mapped.get(policy)).flatten());
        }

        for (remaining, limit) in [
            (&mut until_explicit, own.require_explicit),
            (&mut until_no_mapping, own.inhibit_mapping),
            (&mut until_no_any, own.inhibit_any),
        ] {
            *remaining = remaining
                .saturating_sub(u64::from(!is_self_issued))
                .min(limit.unwrap_or(u64::MAX));
        }
    }
    let own = &leaf.extensions.policies;
    let is_required = until_explicit <= 1 || own.require_explicit == Some(0);
    !is_required || !continued(&expected, own, until_no_any > 0).is_empty()
}

/// Returns the policies that are valid down to a certificate.
fn continued<'a>(expected: &BTreeSet<&'a [u8]>, own: &'a Policies, allows_any: bool) -> BTreeSet<&'a [u8]> {
    let named = own
        .asserted
        .iter()
        .map(Vec::as_slice)
        .filter(|policy| *policy != ANY_POLICY);
    let mut valid: BTreeSet<_> = named
        .filter(|policy| expected.contains(policy) || expected.contains(ANY_POLICY))
        .collect();
    if allows_any && own.asserted.contains(ANY_POLICY) {
        valid.extend(expected);
    }
    valid
}
