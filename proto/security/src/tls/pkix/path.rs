//! The rules for one path from a certificate to a trusted one (RFC 5280, 6.1; JDK: `PKIXCertPathValidator`).

use super::budget::Budget;
use super::link::{Link, extension};
use super::policy::Policies;
use super::{Cause, Rejection, WeakAlgorithms, names};

/// Certificates in the order of a handshake: each is signed by the next one, and the last by the anchor.
pub(super) struct Path<'a> {
    /// never empty
    pub(super) links: Vec<&'a Link<'a>>,
    /// `None` where the trust store of the peer is not known
    pub(super) anchor: Option<&'a Link<'a>>,
    /// names the anchor's store in messages
    pub(super) place: &'a str,
}

impl<'a> Path<'a> {
    /// The certificate that has signed the link with this index.
    pub(super) fn issuer_of(&self, index: usize) -> Option<&'a Link<'a>> {
        self.links.get(index + 1).copied().or(self.anchor)
    }

    pub(super) fn reject(&self, link: &Link<'_>, cause: Cause) -> Rejection {
        let leaf = self.links[0];
        Rejection {
            subject: leaf.subject_text(),
            authority: (link.der != leaf.der).then(|| link.subject_text()),
            cause,
        }
    }

    /// Begins at the anchor, so that no key of a stranger costs any work.
    pub(super) fn check_signatures(&self, budget: &mut Budget) -> Result<(), Rejection> {
        for (index, link) in self.links.iter().enumerate().rev() {
            let Some(issuer) = self.issuer_of(index) else {
                continue;
            };

            budget.spend_signature().map_err(|cause| self.reject(self.links[0], cause))?;
            let key = issuer.key().map_err(|cause| self.reject(issuer, cause))?;
            let is_signed = link.is_signed_by(key);
            if !is_signed.map_err(|cause| self.reject(link, cause))? {
                let is_last = index + 1 == self.links.len();
                let cause = Cause::BadSignature {
                    issuer: link.issuer_text(),
                    place: if is_last { self.place } else { "its chain" }.to_owned(),
                };
                return Err(self.reject(link, cause));
            }
        }
        Ok(())
    }

    /// Of the anchor only the key and the right to sign count, as in Java: neither its dates nor its constraints.
    pub(super) fn check_rules(
        &self,
        weak: WeakAlgorithms,
        now: i64,
        budget: &mut Budget,
    ) -> Result<(), Rejection> {
        if let Some(anchor) = self.anchor {
            let reject = |cause| self.reject(anchor, cause);
            anchor.check_key(weak).map_err(reject)?;
            if anchor.is_version_3() {
                anchor.check_may_sign().map_err(reject)?;
            }
        }

        let mut policies = Policies::new();
        for (index, link) in self.links.iter().enumerate().rev() {
            let checked = self.check_link(index, weak, budget);
            let checked = checked.and_then(|()| policies.step(link, index == 0));
            checked.map_err(|cause| self.reject(link, cause))?;
        }

        // Last, so that a fault of the clock does not hide a lasting one.
        self.links.iter().rev().try_for_each(|link| {
            let checked = link.check_validity(now);
            checked.map_err(|cause| self.reject(link, cause))
        })
    }

    fn check_link(
        &self,
        index: usize,
        weak: WeakAlgorithms,
        budget: &mut Budget,
    ) -> Result<(), Cause> {
        let link = self.links[index];
        link.algorithm()?.check_strength(weak)?;
        link.check_key(weak)?;
        link.check_extensions()?;

        if index == 0 || !link.is_self_issued() {
            for authority in &self.links[index + 1..] {
                names::check_constraints(authority, link, budget)?;
            }
        }

        let is_old_root =
            !link.is_version_3() && link.is_self_issued() && index + 1 == self.links.len();
        if index == 0 || is_old_root {
            return Ok(());
        }

        link.check_may_sign()?;
        names::check_readable(link)?;
        let below = self.links[1..index].iter();
        let below = below.filter(|link| !link.is_self_issued()).count();
        match extension!(link, BasicConstraints).and_then(|c| c.path_len_constraint) {
            Some(limit) if below > limit as usize => Err(Cause::PathTooLong),
            _ => Ok(()),
        }
    }
}
