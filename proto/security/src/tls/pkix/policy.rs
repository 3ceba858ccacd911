//! Certificate policies along a path (RFC 5280, 6.1). Any policy is acceptable, so only the last level of the RFC's
//! tree counts, and the work cannot grow exponentially.

use std::collections::{BTreeMap, BTreeSet};

use super::Cause;
use super::link::{Link, extension};

const ANY_POLICY: &[u8] = &[0x55, 0x1d, 32, 0];
const CERTIFICATE_POLICIES: &[u8] = &[0x55, 0x1d, 32];
const INHIBIT_ANY: &[u8] = &[0x55, 0x1d, 54];

pub(super) struct Policies<'a> {
    /// policies that the next certificate may have
    expected: BTreeSet<&'a [u8]>,
    /// certificates that may follow before a policy is required, mappings end, and anyPolicy no longer counts
    until_required: u32,
    until_no_mapping: u32,
    until_no_any: u32,
}

impl<'a> Policies<'a> {
    pub(super) fn new() -> Self {
        Self {
            expected: BTreeSet::from([ANY_POLICY]),
            until_required: u32::MAX,
            until_no_mapping: u32::MAX,
            until_no_any: u32::MAX,
        }
    }

    /// Takes the next certificate, from the anchor downwards.
    pub(super) fn step(&mut self, link: &'a Link<'_>, is_leaf: bool) -> Result<(), Cause> {
        let valid = self.valid_policies(link, is_leaf)?;
        self.expected = if is_leaf || valid.is_empty() { valid } else { self.map(link, valid)? };
        let was_required = self.until_required == 0;
        self.count_down(link);

        let constraints = extension!(link, PolicyConstraints);
        let required_in = constraints.and_then(|c| c.require_explicit_policy);
        let no_mapping_in = constraints.and_then(|c| c.inhibit_policy_mapping);

        // RFC 5280 wants this extension to be critical, and Java ignores it otherwise.
        let inhibit =
            if link.is_critical(INHIBIT_ANY) { extension!(link, InhibitAnyPolicy) } else { None };
        let no_any_in = inhibit.map(|inhibit| inhibit.skip_certs);
        for (counter, limit) in [
            (&mut self.until_required, required_in),
            (&mut self.until_no_mapping, no_mapping_in),
            (&mut self.until_no_any, no_any_in),
        ] {
            *counter = limit.unwrap_or(u32::MAX).min(*counter);
        }

        let is_required = was_required || is_leaf && self.until_required == 0;
        if is_required && self.expected.is_empty() { Err(Cause::NoPolicy) } else { Ok(()) }
    }

    fn count_down(&mut self, link: &Link<'_>) {
        if !link.is_self_issued() {
            self.until_required = self.until_required.saturating_sub(1);
            self.until_no_mapping = self.until_no_mapping.saturating_sub(1);
            self.until_no_any = self.until_no_any.saturating_sub(1);
        }
    }

    fn valid_policies(
        &self,
        link: &'a Link<'_>,
        is_leaf: bool,
    ) -> Result<BTreeSet<&'a [u8]>, Cause> {
        let mut valid = BTreeSet::new();
        let listed =
            if self.expected.is_empty() { None } else { extension!(link, CertificatePolicies) };
        let is_critical = link.is_critical(CERTIFICATE_POLICIES);
        let mut has_any = false;
        for policy in listed.into_iter().flatten() {
            let id = policy.policy_id.as_bytes();
            if id == ANY_POLICY {
                has_any = true;
            } else if is_critical && policy.policy_qualifiers.is_some() {
                return Err(Cause::PolicyQualifier);
            } else if self.expected.contains(id) || self.expected.contains(ANY_POLICY) {
                valid.insert(id);
            }
        }

        if has_any && (self.until_no_any > 0 || !is_leaf && link.is_self_issued()) {
            valid.extend(&self.expected);
        }
        Ok(valid)
    }

    /// The policies that stand for `valid` below this authority.
    fn map(
        &self,
        link: &'a Link<'_>,
        mut valid: BTreeSet<&'a [u8]>,
    ) -> Result<BTreeSet<&'a [u8]>, Cause> {
        let mut mapped: BTreeMap<&[u8], Vec<&[u8]>> = BTreeMap::new();
        for mapping in extension!(link, PolicyMappings).into_iter().flat_map(|all| &all.mappings) {
            let from = mapping.issuer_domain_policy.as_bytes();
            let to = mapping.subject_domain_policy.as_bytes();
            if from == ANY_POLICY || to == ANY_POLICY {
                return Err(Cause::AnyPolicyMapped);
            }
            mapped.entry(from).or_default().push(to);
        }

        let has_any = valid.contains(ANY_POLICY);
        mapped.retain(|from, _| valid.remove(from) || has_any);
        if self.until_no_mapping > 0 {
            valid.extend(mapped.into_values().flatten());
        }
        Ok(valid)
    }
}
