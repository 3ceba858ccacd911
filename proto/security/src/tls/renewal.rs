//! Decides whether the certificate of a changed key store may replace the current one. Pure.
//!
//! Apache's broker reads a store only on request. Ours also sees it halfway through a renewal: with keytool's self-signed
//! certificate, or before the new authority is in the trust stores.

use rustls::pki_types::CertificateDer;

use super::pkix::{self, Cause, Rejection, Usage};
use super::settings::{Audience, Material, Settings};

/// Returns the fault for which the `current` chain stays: the new one fails a check that the current one passes.
pub(super) fn find_regression(
    settings: &Settings,
    current: &[CertificateDer<'static>],
    new: &Material,
    now: i64,
) -> Option<Rejection> {
    let offered = &new.keys.first()?.cert;
    if offered == current {
        return None;
    }

    let usages = match settings.audience {
        Audience::Clients => &[Usage::Server],
        Audience::Peers => settings.usages_among_peers(),
        Audience::Servers => &[Usage::Client],
    };
    let check_trust = |chain: &[_]| new.peers.verify_without_fetch(chain, usages[0], now);

    let has_ended = |verdict: Result<(), Rejection>| {
        verdict.is_err_and(|fault| {
            matches!(fault.cause, Cause::Expired { .. } | Cause::Revoked { .. })
        })
    };
    if has_ended(pkix::check_dates(&current[..1], now)) || has_ended(check_trust(current)) {
        return None;
    }

    let judge = |chain: &[_]| {
        let trusted = new.trusted.as_deref().unwrap_or_default();
        let mut verdicts = vec![pkix::check_dates(chain, now), pkix::check_signer(chain, trusted)];
        verdicts.extend(usages.iter().map(|usage| pkix::check_usage(chain, *usage)));

        // On a port for clients, the trust store has the clients' authorities, and says nothing of what they trust.
        if settings.audience != Audience::Clients {
            verdicts.push(check_trust(chain));
        }
        verdicts
    };
    let mut pairs = judge(current).into_iter().zip(judge(offered));
    pairs.find_map(|(before, after)| before.ok().and(after.err()))
}
