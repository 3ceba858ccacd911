//! Lists of revoked certificates (RFC 5280, 6.3; JDK: `RevocationChecker`). Each certificate of a path needs a current
//! and complete list that its issuer has signed.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use rustls::pki_types::CertificateRevocationListDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::prelude::{
    CertificateRevocationList, DistributionPointName, FromDer, GeneralName, ParsedExtension,
};

use super::link::{Link, extension};
use super::names::Name;
use super::path::Path;
use super::rejection::{ListFault, Obstacle};
use super::signature::Algorithm;
use super::{Cause, Rejection, WeakAlgorithms};
use crate::tls::der::{SEQUENCE, format_oid};
use crate::tls::name::format_name;
use crate::tls::{NotCrl, format_date};

/// Java's allowance for clocks that differ.
const MAX_SKEW_SECONDS: i64 = 15 * 60;

/// The list of one authority.
#[derive(Debug)]
pub struct Crl {
    /// file or URL, for messages
    place: String,
    issuer: Name,
    issuer_text: String,
    this_update: i64,
    next_update: Option<i64>,
    /// times of revocation, by serial number
    revoked: HashMap<Vec<u8>, i64>,
    /// the certificates that the list is for, or the reason why it is for none
    scope: Result<Scope, ListFault>,
    algorithm: Result<Algorithm, Cause>,
    signed: Vec<u8>,
    signature: Vec<u8>,
    /// The key that has verified the signature. A long list is hashed once, not in each handshake.
    signer: OnceLock<Vec<u8>>,
}

#[derive(Debug, Default)]
struct Scope {
    /// distribution points, of which a certificate must name one
    points: Option<Vec<Point>>,
    is_for_leaves_only: bool,
    is_for_authorities_only: bool,
}

#[derive(Debug, PartialEq)]
enum Point {
    Url(String),
    Directory(Name),
}

/// The list at a distribution point, or the reason why there is none.
pub(in crate::tls) type Fetched = Result<Arc<Crl>, Obstacle>;
/// Looks up a URL. `None` asks the caller to fetch it.
pub(in crate::tls) type Points<'a> = &'a dyn Fn(&str) -> Option<Fetched>;

impl Crl {
    /// Reads one list or several, in DER or PEM. `place` names them in messages.
    pub fn read_all(place: &str, bytes: &[u8]) -> Result<Vec<Self>, NotCrl> {
        let mut lists = Vec::new();
        let mut rest = bytes;
        while rest.first() == Some(&SEQUENCE) {
            let (remaining, list) =
                CertificateRevocationList::from_der(rest).map_err(|_| NotCrl)?;
            rest = remaining;
            lists.push(Self::new(place, &list)?);
        }

        for der in CertificateRevocationListDer::pem_slice_iter(rest) {
            let der = der.map_err(|_| NotCrl)?;
            let (_, list) = CertificateRevocationList::from_der(&der).map_err(|_| NotCrl)?;
            lists.push(Self::new(place, &list)?);
        }
        (!lists.is_empty()).then_some(lists).ok_or(NotCrl)
    }

    fn new(place: &str, list: &CertificateRevocationList<'_>) -> Result<Self, NotCrl> {
        let revoked = list.iter_revoked_certificates().map(|entry| {
            let since = entry.revocation_date.timestamp();
            (entry.serial().to_bytes_be(), since)
        });
        Ok(Self {
            place: place.to_owned(),
            issuer: Name::read(list.issuer()).ok_or(NotCrl)?,
            issuer_text: format_name(list.issuer().as_raw()),
            this_update: list.last_update().timestamp(),
            next_update: list.next_update().map(|time| time.timestamp()),
            revoked: revoked.collect(),
            scope: read_scope(list),
            algorithm: Algorithm::read(&list.signature_algorithm),
            signed: list.tbs_cert_list.as_ref().to_vec(),
            signature: list.signature_value.data.to_vec(),
            signer: OnceLock::new(),
        })
    }

    /// A sentence from the last tenth of the list's lifetime on.
    pub fn expiry_warning(&self, now: i64) -> Option<String> {
        let end = self.next_update?;
        let state = if now > end {
            "is out of date since"
        } else if end - now <= (end - self.this_update) / 10 {
            "ends on"
        } else {
            return None;
        };
        Some(format!(
            "the list of {} in {} {state} {}: renew it, because peers are refused without a current list",
            self.issuer_text,
            self.place,
            format_date(end)
        ))
    }

    /// Whether the list can vouch for `link`.
    fn check(
        &self,
        link: &Link<'_>,
        issuer: &Link<'_>,
        weak: WeakAlgorithms,
        now: i64,
    ) -> Result<(), ListFault> {
        let algorithm = self.algorithm.as_ref().map_err(Cause::clone)?;
        if self.issuer != link.issuer {
            return Err(ListFault::OtherIssuer { issuer: link.issuer_text() });
        }

        if self.signer.get().is_none_or(|key| key != issuer.key_der()) {
            let key = issuer.key().ok();
            if !key.is_some_and(|key| key.verifies(*algorithm, &self.signed, &self.signature)) {
                return Err(ListFault::BadSignature { issuer: issuer.subject_text() });
            }
            self.signer.get_or_init(|| issuer.key_der().to_vec());
        }

        algorithm.check_strength(weak)?;
        let next_update = self.next_update.ok_or(ListFault::NoNextUpdate)?;
        if now - MAX_SKEW_SECONDS > next_update {
            return Err(ListFault::Expired { next_update });
        }
        if now + MAX_SKEW_SECONDS < self.this_update {
            return Err(ListFault::NotYetValid);
        }

        if self.scope.as_ref().map_err(ListFault::clone)?.has(link) {
            Ok(())
        } else {
            Err(ListFault::OtherScope)
        }
    }

    fn check_not_listed(&self, link: &Link<'_>, now: i64) -> Result<(), Cause> {
        match self.revoked.get(&link.x509.serial.to_bytes_be()) {
            Some(&since) if since <= now => {
                Err(Cause::Revoked { since, place: self.place.clone() })
            }
            _ => Ok(()),
        }
    }
}

impl Scope {
    fn has(&self, link: &Link<'_>) -> bool {
        let is_named = self.points.as_ref().is_none_or(|points| {
            let mut own = points_of(link);
            own.push(Point::Directory(link.issuer.clone()));
            points.iter().any(|point| own.contains(point))
        });
        let is_for_others = if link.is_authority() {
            self.is_for_leaves_only
        } else {
            self.is_for_authorities_only
        };
        is_named && !is_for_others
    }
}

fn read_scope(list: &CertificateRevocationList<'_>) -> Result<Scope, ListFault> {
    const DELTA_INDICATOR: [u8; 3] = [0x55, 0x1d, 27];

    let mut scope = Scope::default();
    for extension in list.extensions() {
        let oid = extension.oid.as_bytes();
        match extension.parsed_extension() {
            ParsedExtension::IssuingDistributionPoint(point) => {
                if point.only_some_reasons.is_some() || point.only_contains_attribute_certs {
                    return Err(ListFault::Partial);
                }
                scope = Scope {
                    points: point.distribution_point.as_ref().map(read_points),
                    is_for_leaves_only: point.only_contains_user_certs,
                    is_for_authorities_only: point.only_contains_ca_certs,
                };
            }
            _ if oid == DELTA_INDICATOR => return Err(ListFault::Delta),
            _ if extension.critical => {
                return Err(Cause::CriticalExtension(format_oid(oid)).into());
            }
            _ => {}
        }
    }
    Ok(scope)
}

fn read_points(name: &DistributionPointName<'_>) -> Vec<Point> {
    let DistributionPointName::FullName(names) = name else {
        return Vec::new();
    };
    let points = names.iter().filter_map(|name| match name {
        GeneralName::URI(url) => Some(Point::Url((*url).to_owned())),
        GeneralName::DirectoryName(name) => Name::read(name).map(Point::Directory),
        _ => None,
    });
    points.collect()
}

/// The distribution points at which the issuer itself lists all reasons of revocation.
fn points_of(link: &Link<'_>) -> Vec<Point> {
    let points = extension!(link, CRLDistributionPoints).into_iter();
    let points = points.flat_map(|all| &all.points);
    let complete = points.filter(|point| point.reasons.is_none() && point.crl_issuer.is_none());
    let names = complete.filter_map(|point| point.distribution_point.as_ref());
    names.flat_map(read_points).collect()
}

/// The lists that a check may use.
pub(super) struct Lists<'a> {
    /// the configured file's; empty without one
    pub(super) stored: &'a [Crl],
    /// `None` where distribution points are not used
    pub(super) points: Option<Points<'a>>,
    pub(super) weak: WeakAlgorithms,
    pub(super) now: i64,
}

impl Lists<'_> {
    /// Begins at the anchor, so that no URL is fetched from below a revoked authority.
    pub(super) fn check_path(&self, path: &Path<'_>) -> Result<(), Rejection> {
        if self.stored.is_empty() && self.points.is_none() {
            return Ok(());
        }

        for (index, link) in path.links.iter().enumerate().rev() {
            // An authority that has changed its key is in the path twice, and may sign its list with either key.
            let above = (index..path.links.len()).filter_map(|at| path.issuer_of(at));
            let signers = above.chain([*link]);
            let signers = signers.filter(|signer| signer.subject == link.issuer);
            let mut verdicts = signers.map(|signer| {
                // Java asks this of each authority but the anchor.
                let may_sign = path.anchor.is_some_and(|anchor| anchor.der == signer.der)
                    || extension!(signer, KeyUsage).is_none_or(|usage| usage.crl_sign());
                if may_sign {
                    self.check_link(link, signer)
                } else {
                    Err(Cause::RevocationUnknown(vec![Obstacle::NoCrlSign {
                        signer: signer.subject_text(),
                    }]))
                }
            });

            let is_known = |verdict: &_| !matches!(verdict, Err(Cause::RevocationUnknown(_)));
            let verdict = match verdicts.next() {
                Some(first) if is_known(&first) => first,
                Some(first) => verdicts.find(is_known).unwrap_or(first),
                None => Err(Cause::RevocationUnknown(vec![Obstacle::UnknownIssuer])),
            };
            verdict.map_err(|cause| path.reject(link, cause))?;
        }
        Ok(())
    }

    fn check_link(&self, link: &Link<'_>, issuer: &Link<'_>) -> Result<(), Cause> {
        let check = |list: &Crl| {
            let checked = list.check(link, issuer, self.weak, self.now);
            checked.map_err(|fault| Obstacle::List { place: list.place.clone(), fault })
        };
        let mut obstacles = Vec::new();
        let mut is_covered = false;
        for list in self.stored.iter().filter(|list| list.issuer == link.issuer) {
            match check(list) {
                Ok(()) => {
                    list.check_not_listed(link, self.now)?;
                    is_covered = true;
                }
                Err(why) => obstacles.push(why),
            }
        }

        if is_covered {
            return Ok(());
        }

        if let (Some(list), true) = (self.stored.first(), obstacles.is_empty()) {
            let issuer = link.issuer_text();
            obstacles.push(Obstacle::NoList { place: list.place.clone(), issuer });
        }

        if let Some(look_up) = self.points {
            let before = obstacles.len();
            for point in points_of(link) {
                let Point::Url(url) = point else { continue };
                let fetched = look_up(&url).ok_or(Cause::ListNotFetched { url })?;
                match fetched.and_then(|list| check(&list).map(|()| list)) {
                    Ok(list) => return list.check_not_listed(link, self.now),
                    Err(why) => obstacles.push(why),
                }
            }

            if obstacles.len() == before {
                obstacles.push(Obstacle::NoUrl);
            }
        }
        Err(Cause::RevocationUnknown(obstacles))
    }
}
