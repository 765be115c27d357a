//! The extensions of a certificate (RFC 5280, section 4.2).

use super::alternative_names::{AlternativeNames, URI};
use super::name_constraints::NameConstraints;
use super::policies::Policies;
use crate::Error;
use crate::der::{self, INTEGER, OCTET_STRING, OID, Reader, SEQUENCE, constructed, primitive};
use std::collections::BTreeSet;

const SUBJECT_KEY_ID: &[u8] = b"\x55\x1d\x0e";
const KEY_USAGE: &[u8] = b"\x55\x1d\x0f";
const ALTERNATIVE_NAMES: &[u8] = b"\x55\x1d\x11";
const BASIC_CONSTRAINTS: &[u8] = b"\x55\x1d\x13";
const NAME_CONSTRAINTS: &[u8] = b"\x55\x1d\x1e";
const CRL_DISTRIBUTION_POINTS: &[u8] = b"\x55\x1d\x1f";
const POLICIES: &[u8] = b"\x55\x1d\x20";
const POLICY_MAPPINGS: &[u8] = b"\x55\x1d\x21";
const AUTHORITY_KEY_ID: &[u8] = b"\x55\x1d\x23";
const POLICY_CONSTRAINTS: &[u8] = b"\x55\x1d\x24";
const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const INHIBIT_ANY_POLICY: &[u8] = b"\x55\x1d\x36";
const AUTHORITY_INFO_ACCESS: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x01\x01";

/// Extensions that limit what a certificate is trusted for. A flaw in one of them is an error.
const RESTRICTIONS: [&[u8]; 7] = [
    ALTERNATIVE_NAMES,
    BASIC_CONSTRAINTS,
    NAME_CONSTRAINTS,
    POLICY_MAPPINGS,
    POLICY_CONSTRAINTS,
    EXTENDED_KEY_USAGE,
    INHIBIT_ANY_POLICY,
];

/// The extensions that verification depends on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Extensions {
    /// `None` without basicConstraints.
    pub(crate) is_ca: Option<bool>,
    /// Maximum number of intermediate certificates below this one.
    pub(crate) path_length: Option<u64>,
    /// Whether keyUsage has some usages, but not keyCertSign. Go ignores the other usages.
    pub(crate) forbids_signing_certificates: bool,
    /// Object identifiers of extendedKeyUsage. Empty for any purpose.
    pub(crate) purposes: Vec<Vec<u8>>,
    pub(crate) names: AlternativeNames,
    pub(crate) name_constraints: Option<NameConstraints>,
    pub(crate) policies: Policies,
    pub(crate) subject_key_id: Vec<u8>,
    pub(crate) authority_key_id: Vec<u8>,
    /// The identifier of a critical extension whose meaning is not applied. Any other one takes precedence over name constraints.
    pub(crate) unhandled: Option<String>,
}

impl Extensions {
    /// Parses the content of the field `extensions`. Adds to `flaws` what only Go rejects.
    pub(crate) fn parse(mut field: Reader<'_>, flaws: &mut Vec<Error>) -> Result<Extensions, Error> {
        let list = field.enter(SEQUENCE).and_then(|list| {
            list.all(|list| {
                let mut fields = list.enter(SEQUENCE)?;
                Some((fields.oid()?, fields.flag()?, fields.enter(OCTET_STRING)?))
            })
        });
        let mut extensions = Extensions::default();
        let mut seen = BTreeSet::new();
        for (oid, is_critical, value) in list.ok_or_else(|| Error::malformed("extensions"))? {
            let mut fault = |text: &str| {
                let error = Error::new(format!("extension {} {text}", der::dotted(oid)));
                flaws.push(error.clone());
                if RESTRICTIONS.contains(&oid) {
                    Err(error)
                } else {
                    Ok(false)
                }
            };
            if !seen.insert(oid) {
                fault("occurs twice")?;
            }
            if is_critical && [SUBJECT_KEY_ID, AUTHORITY_KEY_ID, AUTHORITY_INFO_ACCESS].contains(&oid) {
                fault("is incorrectly marked critical")?;
            }
            let is_handled = match extensions.read(oid, value) {
                Some(is_handled) => is_handled,
                None => fault("is malformed")? || oid == KEY_USAGE,
            };
            if is_critical && !is_handled && (oid != NAME_CONSTRAINTS || extensions.unhandled.is_none()) {
                extensions.unhandled = Some(der::dotted(oid));
            }
        }
        flaws.extend(extensions.names.flaw());
        Ok(extensions)
    }

    /// Reads one extension, and returns whether its whole meaning is applied. `None` if it is malformed.
    fn read(&mut self, oid: &[u8], mut value: Reader<'_>) -> Option<bool> {
        match oid {
            BASIC_CONSTRAINTS => {
                let mut fields = value.enter(SEQUENCE)?;
                self.is_ca = Some(fields.flag()?);
                let length = fields.optional(INTEGER, Reader::small_integer)?;
                self.path_length = length.map(u64::try_from).transpose().ok()?;
            }
            KEY_USAGE => {
                let (bytes, _) = value.bits()?;
                let [first, second] = [0, 1].map(|at| bytes.get(at).copied().unwrap_or(0));
                // There are nine usages. keyCertSign is the sixth.
                self.forbids_signing_certificates = (first != 0 || second >= 0x80) && first & 0x04 == 0;
            }
            EXTENDED_KEY_USAGE => {
                self.purposes = value.enter(SEQUENCE)?.all(|list| Some(list.oid()?.to_vec()))?
            }
            ALTERNATIVE_NAMES => {
                self.names = AlternativeNames::read(&mut value)?;
                return Some(self.names != AlternativeNames::default());
            }
            NAME_CONSTRAINTS => {
                return Some(
                    self.name_constraints
                        .insert(NameConstraints::read(&mut value)?)
                        .is_supported(),
                );
            }
            SUBJECT_KEY_ID => self.subject_key_id = value.take(OCTET_STRING)?.to_vec(),
            AUTHORITY_KEY_ID => {
                let id = value.enter(SEQUENCE)?.optional(primitive(0), Reader::take)?;
                self.authority_key_id = id.unwrap_or_default().to_vec();
            }
            POLICIES => {
                let policies = value
                    .enter(SEQUENCE)?
                    .all(|list| list.enter(SEQUENCE)?.long_oid())?;
                for policy in policies {
                    self.policies.asserted.insert(policy.to_vec()).then_some(())?;
                }
            }
            POLICY_MAPPINGS => {
                self.policies.mappings = value.enter(SEQUENCE)?.all(|list| {
                    let mut pair = list.enter(SEQUENCE)?;
                    Some((pair.take(OID)?.to_vec(), pair.take(OID)?.to_vec()))
                })?;
            }
            POLICY_CONSTRAINTS => {
                let mut fields = value.enter(SEQUENCE)?;
                self.policies.require_explicit = fields
                    .optional(primitive(0), Reader::small_integer)?
                    .and_then(limit);
                self.policies.inhibit_mapping = fields
                    .optional(primitive(1), Reader::small_integer)?
                    .and_then(limit);
            }
            INHIBIT_ANY_POLICY => self.policies.inhibit_any = limit(value.small_integer(INTEGER)?),
            // Go only checks the form of these two. It fetches neither lists nor certificates.
            CRL_DISTRIBUTION_POINTS => drop(value.enter(SEQUENCE)?.all(skip_distribution_point)?),
            AUTHORITY_INFO_ACCESS => drop(value.enter(SEQUENCE)?.all(|list| {
                let mut fields = list.enter(SEQUENCE)?;
                fields.oid()?;
                fields.optional(URI, Reader::take)
            })?),
            _ => return Some(false),
        }
        Some(true)
    }
}

/// Returns a limit for policies. Go ignores negative ones.
fn limit(number: i64) -> Option<u64> {
    number.try_into().ok()
}

fn skip_distribution_point(list: &mut Reader<'_>) -> Option<()> {
    if let Some(mut name) = list.enter(SEQUENCE)?.optional(constructed(0), Reader::enter)? {
        let mut full_names = name.enter(constructed(0))?;
        while full_names.optional(URI, Reader::take)?.is_some() {}
    }
    Some(())
}
