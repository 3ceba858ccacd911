//! A side's own certificate, judged as its peers will judge it. A fault never ends a start: peers may have other trust
//! stores and other rules, and a clock that is behind may be set later.

use rustls::pki_types::CertificateDer;

use super::certificate::Summary;
use super::pkix::{Cause, Rejection, Trust, Usage, WeakAlgorithms, check_own_chain};
use super::reload::{describe_expiry, now};
use super::settings::{ClientAuth, Settings};

/// Days before the end of a certificate from which on a check names it.
const ENDING_DAYS: i64 = 30;

impl Settings {
    /// The usages of a certificate that a server shows both to its clients and, as a client, to servers like itself.
    pub fn usages_among_peers(&self) -> &'static [Usage] {
        match self.client_auth {
            ClientAuth::None => &[Usage::Server],
            ClientAuth::Want | ClientAuth::Need => &[Usage::Server, Usage::Client],
        }
    }

    /// Reads the stores, and returns the faults of the certificate that is shown first. Stores that cannot be read have
    /// none.
    pub fn own_faults(&self, usages: &[Usage]) -> Vec<Rejection> {
        let Ok(material) = self.read() else {
            return Vec::new();
        };
        let Some(own) = material.keys.first() else {
            return Vec::new();
        };

        let trusted = material.trusted.unwrap_or_default();
        let judge = Judge {
            chain: &own.cert,
            trust: Trust::new("its trust store".to_owned(), trusted, self.weak),
            weak: self.weak,
        };

        let mut faults = Vec::new();
        for fault in usages.iter().flat_map(|usage| judge.faults(*usage, now())) {
            if !faults.contains(&fault) {
                faults.push(fault);
            }
        }
        faults
    }

    /// A sentence for each fault. The end of the certificate itself is left to [`expiry_warnings`].
    pub fn own_warnings(&self, usages: &[Usage]) -> Vec<String> {
        let store = self.key_store.as_ref().map(|store| store.source.name());
        let mut faults = self.own_faults(usages);
        faults.retain(|one| one.authority.is_some() || !matches!(one.cause, Cause::Expired { .. }));
        let describe = |fault| describe_own_fault(store.as_deref().unwrap_or_default(), fault);
        faults.iter().map(describe).collect()
    }

    /// Reads the stores, and returns the certificate that is shown first.
    pub fn own_certificate(&self) -> Option<CertificateDer<'static>> {
        self.read().ok()?.keys.first()?.cert.first().cloned()
    }

    /// Reads the stores, and returns the lines that the log gets about them.
    pub fn store_notes(&self) -> Vec<String> {
        let notes = self.read().map(|read| read.notes).unwrap_or_default();
        [notes, self.list_warnings()].concat()
    }

    /// Reads the file of revoked certificates, and returns a sentence for each list that ends soon or has ended.
    pub fn list_warnings(&self) -> Vec<String> {
        let lists = self.revocation.read_file().unwrap_or_default();
        lists.iter().filter_map(|list| list.expiry_warning(now())).collect()
    }
}

/// Describes a fault of the certificate in `store`, and its consequence.
pub fn describe_own_fault(store: &str, fault: &Rejection) -> String {
    let consequence = match fault.cause {
        Cause::NotYetValid { .. } => {
            "A Raspberry Pi has no clock battery. Peers accept it when their clocks have passed that time"
        }
        _ => "Peers that check it refuse it",
    };
    format!("{store}: the {fault}. {consequence}")
}

/// A sentence for each of these certificates that ends soon, or has ended.
pub fn expiry_warnings(own: &[Summary]) -> Vec<String> {
    let days = own.iter().map(|own| (own, own.days_left(now())));
    let soon = days.filter(|(_, days)| *days <= ENDING_DAYS);
    soon.map(|(own, days)| describe_expiry(own, days)).collect()
}

/// The number of usages for which a chain has a fault. Of several keys the one with the fewest is shown first.
pub(super) fn count_faults(chain: &[CertificateDer<'_>], weak: WeakAlgorithms) -> usize {
    let is_refused = |usage: &Usage| check_own_chain(chain, *usage, weak, now()).is_err();
    let usages = [Usage::Server, Usage::Client];
    usages.into_iter().filter(is_refused).count()
}

struct Judge<'a> {
    chain: &'a [CertificateDer<'static>],
    /// the own trust store, which stands in for those of the peers where it has the issuer
    trust: Trust,
    weak: WeakAlgorithms,
}

impl Judge<'_> {
    /// A fault of the dates is followed by the fault that would remain within them.
    fn faults(&self, usage: Usage, now: i64) -> Vec<Rejection> {
        let Err(first) = self.check(usage, now) else {
            return Vec::new();
        };
        let second = nearest_valid_time(&first).and_then(|time| self.check(usage, time).err());
        let lasting = second.filter(|fault| nearest_valid_time(fault).is_none());
        [first].into_iter().chain(lasting).collect()
    }

    fn check(&self, usage: Usage, now: i64) -> Result<(), Rejection> {
        let alone = check_own_chain(self.chain, usage, self.weak, now);
        match self.trust.verify(self.chain, usage, now) {
            // Java ignores the dates of a certificate that is itself in a trust store, and other clients do not.
            Ok(()) => {
                alone.or_else(|fault| nearest_valid_time(&fault).map_or(Ok(()), |_| Err(fault)))
            }
            Err(fault) => match fault.cause {
                Cause::UnknownIssuer { .. } | Cause::BadSignature { .. } => alone,
                _ => Err(fault),
            },
        }
    }
}

/// `None` unless the fault is one of the dates.
fn nearest_valid_time(fault: &Rejection) -> Option<i64> {
    match fault.cause {
        Cause::NotYetValid { not_before } => Some(not_before),
        Cause::Expired { not_after } => Some(not_after),
        _ => None,
    }
}
