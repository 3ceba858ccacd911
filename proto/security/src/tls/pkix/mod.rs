//! The verdict on a chain of certificates, equal to that of JDK 17's trust manager (`PKIXValidator`). Pure: the time and
//! the lists of revoked certificates are arguments. `tests/certificates` compares the verdicts with recorded ones.
//!
//! | file | what it has |
//! | --- | --- |
//! | `mod` | the trust store, and the search for a path to it |
//! | `path`, `link` | the rules for a path, and for one certificate |
//! | `names`, `policy` | name constraints, certificate policies |
//! | `signature` | keys and algorithms |
//! | `crl` | revocation |
//! | `budget` | the limit of the work for one chain |
//! | `rejection` | causes of a refusal |

mod budget;
mod crl;
mod link;
mod names;
mod path;
mod policy;
mod rejection;
pub(super) mod signature;

use std::collections::HashMap;
use std::fmt;

use rustls::pki_types::CertificateDer;

use budget::Budget;
pub use crl::Crl;
use crl::Lists;
pub(super) use crl::{Fetched, Points};
use link::Link;
pub(super) use link::extension;
use names::Name;
use path::Path;
pub use rejection::{Cause, Feature, Rejection};
pub(super) use rejection::{FetchError, Obstacle};

/// Certificates that a peer may send, as in Java.
const MAX_LINKS: usize = 10;
/// Authorities between the first certificate and the anchor in a chain that is out of order, as in Java.
const MAX_SEARCHED_AUTHORITIES: usize = 5;
/// Certificates that one search tries as the next link.
const MAX_SEARCH_STEPS: usize = 100;

/// The side of a connection that shows a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    Client,
    Server,
}

impl fmt::Display for Usage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "client",
            Self::Server => "server",
        })
    }
}

/// Treatment of SHA-1, and of RSA keys from 1024 to 2047 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WeakAlgorithms {
    pub are_allowed: bool,
    /// the setting that allows them, which a refusal names
    pub key: &'static str,
}

impl WeakAlgorithms {
    /// The setting of the broker and of Kafka's tools.
    pub const KAFKA_KEY: &'static str = "ssl.allow.weak.certificates";
    pub const ZOOKEEPER_KEY: &'static str = "ssl.allowWeakCertificates";

    fn admit(self, what: Feature) -> Result<(), Cause> {
        let key = self.key;
        (self.are_allowed.then_some(())).ok_or(Cause::Weak { what, key })
    }
}

impl Default for WeakAlgorithms {
    fn default() -> Self {
        Self { are_allowed: false, key: Self::KAFKA_KEY }
    }
}

/// The content of a trust store.
#[derive(Debug)]
pub struct Trust {
    /// where it was read, for messages
    place: String,
    by_subject: HashMap<Name, Vec<CertificateDer<'static>>>,
    weak: WeakAlgorithms,
    crls: Vec<Crl>,
}

impl Trust {
    pub fn new(place: String, trusted: Vec<CertificateDer<'static>>, weak: WeakAlgorithms) -> Self {
        let mut by_subject: HashMap<Name, Vec<_>> = HashMap::new();
        for der in trusted {
            if let Some(subject) = Link::read(&der).map(|link| link.subject) {
                by_subject.entry(subject).or_default().push(der);
            }
        }
        Self { place, by_subject, weak, crls: Vec::new() }
    }

    /// Requires a list for each certificate below the anchor, unless `crls` is empty.
    pub fn with_crls(self, crls: Vec<Crl>) -> Self {
        Self { crls, ..self }
    }

    pub(super) fn crls(&self) -> &[Crl] {
        &self.crls
    }

    pub(super) fn weak(&self) -> WeakAlgorithms {
        self.weak
    }

    /// Judges the chain that a peer shows, at `now` in seconds since 1970.
    pub fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        usage: Usage,
        now: i64,
    ) -> Result<(), Rejection> {
        self.verify_with_points(chain, usage, now, None)
    }

    /// Asks `points` for the lists that are not stored, and only for a chain that passes all other rules.
    pub(super) fn verify_with_points(
        &self,
        chain: &[CertificateDer<'_>],
        usage: Usage,
        now: i64,
        points: Option<Points<'_>>,
    ) -> Result<(), Rejection> {
        let links = read_chain(chain)?;
        let leaf = &links[0];
        let anchors = self.anchors_for(&links);
        if anchors.iter().any(|anchor| anchor.der == leaf.der) {
            return leaf.check_key(self.weak).map_err(|c| reject(leaf, c));
        }

        let mut search = Search {
            trust: self,
            links: &links,
            anchors: &anchors,
            now,
            steps_left: MAX_SEARCH_STEPS,
            budget: Budget::new(anchors.len()),
            rejection: None,
        };
        let path = search.run()?;
        leaf.check_usage(usage).map_err(|c| reject(leaf, c))?;
        let lists = Lists { stored: &self.crls, points, weak: self.weak, now };
        lists.check_path(&path)
    }

    /// The trusted certificates whose names occur in a chain.
    fn anchors_for(&self, links: &[Link<'_>]) -> Vec<Link<'_>> {
        let mut names = Vec::new();
        for name in links.iter().flat_map(|link| [&link.subject, &link.issuer]) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let trusted = names.iter().filter_map(|name| self.by_subject.get(name));
        let anchors = trusted.flatten().filter_map(|der| Link::read(der));
        anchors.collect()
    }
}

/// Judges a side's own chain as far as that is possible without the trust stores of its peers.
pub fn check_own_chain(
    chain: &[CertificateDer<'_>],
    usage: Usage,
    weak: WeakAlgorithms,
    now: i64,
) -> Result<(), Rejection> {
    let all = read_chain(chain)?;
    let leaf = &all[0];
    let of_leaf = |cause| reject(leaf, cause);
    // Peers trust such a certificate as it is. Java then ignores its dates, and other clients do not.
    if all.len() == 1 && leaf.is_self_issued() {
        leaf.check_key(weak).map_err(of_leaf)?;
        return leaf.check_validity(now).map_err(of_leaf);
    }

    let in_order = all.windows(2).take_while(|two| two[0].issuer == two[1].subject);
    let mut links: Vec<_> = all[..=in_order.count()].iter().collect();
    let has_root = links.len() > 1 && links.last().is_some_and(|last| last.is_self_issued());
    let anchor = has_root.then(|| links.pop()).flatten();
    let place = "its chain";
    let path = Path { links, anchor, place };
    let mut budget = Budget::new(0);
    path.check_signatures(&mut budget)?;
    leaf.check_usage(usage).map_err(of_leaf)?;
    path.check_rules(weak, now, &mut budget)
}

/// Checks the dates of the first certificate, and of the authorities below the root.
pub(super) fn check_dates(chain: &[CertificateDer<'_>], now: i64) -> Result<(), Rejection> {
    let links = read_chain(chain)?;
    let leaf = &links[0];
    leaf.check_validity(now).map_err(|cause| reject(leaf, cause))?;

    for link in links[1..].iter().filter(|link| !link.is_self_issued()) {
        let of_link =
            |cause| Rejection { authority: Some(link.subject_text()), ..reject(leaf, cause) };
        link.check_validity(now).map_err(of_link)?;
    }
    Ok(())
}

pub(super) fn check_usage(chain: &[CertificateDer<'_>], usage: Usage) -> Result<(), Rejection> {
    let leaf = &read_chain(chain)?[0];
    leaf.check_usage(usage).map_err(|cause| reject(leaf, cause))
}

/// Refuses a self-signed certificate that is not among the `trusted` ones.
pub(super) fn check_signer(
    chain: &[CertificateDer<'_>],
    trusted: &[CertificateDer<'_>],
) -> Result<(), Rejection> {
    let leaf = &read_chain(chain)?[0];
    let is_trusted = trusted.iter().any(|der| der.as_ref() == leaf.der);
    if !is_trusted && may_have_signed(leaf.der, leaf.der) {
        return Err(reject(leaf, Cause::SelfSigned));
    }
    Ok(())
}

/// Whether a certificate has the name and the signature of an issuer. With an unsupported algorithm, the name decides.
pub(super) fn may_have_signed(issuer: &[u8], certificate: &[u8]) -> bool {
    let (Some(issuer), Some(link)) = (Link::read(issuer), Link::read(certificate)) else {
        return false;
    };
    link.issuer == issuer.subject
        && issuer.key().and_then(|key| link.is_signed_by(key)) != Ok(false)
}

fn reject(leaf: &Link<'_>, cause: Cause) -> Rejection {
    Rejection { subject: leaf.subject_text(), authority: None, cause }
}

/// Returns at least one link.
fn read_chain<'a>(chain: &'a [CertificateDer<'_>]) -> Result<Vec<Link<'a>>, Rejection> {
    let leaf = chain.first().and_then(|der| Link::read(der));
    let leaf =
        leaf.ok_or(Rejection { subject: String::new(), authority: None, cause: Cause::Malformed })?;
    if chain.len() > MAX_LINKS {
        let count = chain.len();
        let limit = MAX_LINKS;
        return Err(reject(&leaf, Cause::TooManyLinks { count, limit }));
    }

    let mut links = vec![leaf];
    for der in &chain[1..] {
        let link = Link::read(der).ok_or_else(|| Rejection {
            authority: Some(format!("at position {} of its chain", links.len() + 1)),
            ..reject(&links[0], Cause::Malformed)
        })?;
        links.push(link);
    }
    Ok(links)
}

/// The search for a valid path from the first link to an anchor.
struct Search<'a> {
    trust: &'a Trust,
    links: &'a [Link<'a>],
    anchors: &'a [Link<'a>],
    now: i64,
    steps_left: usize,
    budget: Budget,
    /// the most telling fault of the paths that were tried
    rejection: Option<Rejection>,
}

impl<'a> Search<'a> {
    fn run(&mut self) -> Result<Path<'a>, Rejection> {
        let found = match self.ordered_length() {
            Some(length) => self.try_anchors(&Vec::from_iter(&self.links[..length]), true),
            None => self.extend(&mut vec![&self.links[0]]),
        };
        found.ok_or_else(|| {
            let rejection = self.rejection.take();
            rejection.unwrap_or_else(|| self.unknown_issuer(&[&self.links[0]]))
        })
    }

    /// The number of links below the trust store, if the chain leads there in order. Java then tries no other path.
    fn ordered_length(&self) -> Option<usize> {
        for (index, two) in self.links.windows(2).enumerate() {
            let link = &two[1];
            if two[0].issuer != link.subject {
                return None;
            }
            let mut anchors = self.anchors.iter();
            if anchors.any(|anchor| anchor.is_twin_of(link)) {
                return Some(index + 1);
            }
        }

        let last = self.links.last()?;
        let is_known = self.anchors.iter().any(|one| one.subject == last.issuer);
        is_known.then_some(self.links.len())
    }

    /// Searches depth first among the links that the peer has sent.
    fn extend(&mut self, links: &mut Vec<&'a Link<'a>>) -> Option<Path<'a>> {
        if let Some(path) = self.try_anchors(links, false) {
            return Some(path);
        }

        let last = *links.last()?;
        let authorities = links[1..].iter().filter(|link| !link.is_self_issued());
        let is_full = authorities.count() >= MAX_SEARCHED_AUTHORITIES;
        for next in self.links.iter().filter(|next| next.subject == last.issuer) {
            let is_used = links.iter().any(|link| link.is_twin_of(next));
            if is_used || is_full || self.steps_left == 0 {
                continue;
            }
            self.steps_left -= 1;
            links.push(next);
            let found = self.extend(links);
            links.pop();
            if found.is_some() {
                return found;
            }
        }

        // Any other fault outranks this one.
        if self.rejection.is_none() {
            self.note(self.unknown_issuer(links));
        }
        None
    }

    fn try_anchors(&mut self, links: &[&'a Link<'a>], is_ordered: bool) -> Option<Path<'a>> {
        let last = *links.last()?;
        let mut anchors: Vec<_> =
            self.anchors.iter().filter(|one| one.subject == last.issuer).collect();
        anchors.sort_by_cached_key(|anchor| !last.identifies(anchor));

        for anchor in anchors {
            let path =
                Path { links: links.to_vec(), anchor: Some(anchor), place: &self.trust.place };
            let checked = path.check_signatures(&mut self.budget).and_then(|()| {
                if is_ordered && !last.identifies(anchor) {
                    let issuer = last.issuer_text();
                    let place = self.trust.place.clone();
                    return Err(path.reject(last, Cause::OtherIssuerCertificate { issuer, place }));
                }
                path.check_rules(self.trust.weak, self.now, &mut self.budget)?;
                if is_ordered { Ok(()) } else { self.check_searched_anchor(&path, anchor) }
            });

            match checked {
                Ok(()) => return Some(path),
                Err(
                    rejection @ Rejection {
                        cause: Cause::TooManyPaths | Cause::TooManyNames, ..
                    },
                ) => {
                    self.note(rejection);
                    self.steps_left = 0;
                    return None;
                }
                Err(rejection) => self.note(rejection),
            }
        }
        None
    }

    /// Java's search looks at the dates of an anchor, which do not count for a chain that is in order.
    fn check_searched_anchor(&self, path: &Path<'_>, anchor: &Link<'_>) -> Result<(), Rejection> {
        let reject = |cause| path.reject(anchor, cause);
        if path.links.len() > 1 {
            anchor.check_validity(self.now).map_err(reject)?;
        }
        let (first, last) = anchor.lifetime();
        let (from, to) = path.links[path.links.len() - 1].lifetime();
        if anchor.is_version_3() || first <= from && to <= last {
            Ok(())
        } else {
            Err(reject(Cause::OutlivedOldRoot))
        }
    }

    /// Names the issuer at which `links` end.
    fn unknown_issuer(&self, links: &[&'a Link<'a>]) -> Rejection {
        let path = Path { links: links.to_vec(), anchor: None, place: &self.trust.place };
        let mut downwards = links.iter().rev();
        let top = downwards.find(|link| !link.is_self_issued());
        let top = top.unwrap_or(&links[0]);
        let issuer = top.issuer_text();
        let place = self.trust.place.clone();
        path.reject(top, Cause::UnknownIssuer { issuer, place })
    }

    /// Keeps the fault of the path that came closest to being valid.
    fn note(&mut self, rejection: Rejection) {
        let rank = |rejection: &Rejection| match rejection.cause {
            Cause::UnknownIssuer { .. } => 0,
            Cause::BadSignature { .. } => 1,
            _ => 2,
        };
        if (self.rejection.as_ref()).is_none_or(|known| rank(known) < rank(&rejection)) {
            self.rejection = Some(rejection);
        }
    }
}
