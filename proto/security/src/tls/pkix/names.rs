//! Comparison of distinguished names (JDK: `X500Principal.equals`), and name constraints (RFC 5280, 4.2.1.10).

use std::net::IpAddr;

use x509_parser::prelude::{GeneralName, GeneralSubtree, X509Name};

use super::Cause;
use super::budget::Budget;
use super::link::{Link, extension};
use crate::tls::der::Der;
use crate::tls::name::{self, common_name, format_name, read_parts};

const UTF8_STRING: u8 = 12;
const PRINTABLE_STRING: u8 = 19;
const NAME_CONSTRAINTS: [u8; 3] = [0x55, 0x1d, 30];

/// A distinguished name in the form in which equal names have equal bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Name(Vec<Vec<Attribute>>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Attribute {
    oid: Vec<u8>,
    /// the type of a value that is compared byte by byte
    tag: Option<u8>,
    value: Vec<u8>,
}

impl Name {
    /// Returns `None` for a malformed name.
    pub(super) fn read(name: &X509Name<'_>) -> Option<Self> {
        let parts = read_parts(name.as_raw())?.into_iter().map(|part| {
            let mut attributes: Vec<_> = part.iter().map(Attribute::new).collect();
            attributes.sort();
            attributes
        });
        Some(Self(parts.collect()))
    }
}

impl Attribute {
    /// Case and repeated spaces do not count in the two usual types of strings.
    fn new(attribute: &name::Attribute<'_>) -> Self {
        let oid = attribute.oid.to_vec();
        let tag = attribute.value.tag;
        let bytes = attribute.value.content;
        let is_text =
            matches!(tag, UTF8_STRING | PRINTABLE_STRING) && attribute.keyword().is_some();
        let text = if is_text { std::str::from_utf8(bytes).ok() } else { None };
        let Some(text) = text else {
            return Self { oid, tag: Some(tag), value: bytes.to_vec() };
        };

        let words: Vec<_> = text.split(' ').filter(|word| !word.is_empty()).collect();
        let value = words.join(" ").to_uppercase().to_lowercase().into_bytes();
        let tag = None;
        Self { oid, tag, value }
    }
}

/// Checks the names of `link` against the constraints of an authority above it.
pub(super) fn check_constraints(
    authority: &Link<'_>,
    link: &Link<'_>,
    budget: &mut Budget,
) -> Result<(), Cause> {
    let Some(constraints) = extension!(authority, NameConstraints) else {
        return Ok(());
    };

    let subject = link.x509.subject();
    let listed = extension!(link, SubjectAlternativeName);
    let mut names = match listed {
        Some(listed) => listed.general_names.clone(),
        None => {
            let addresses = subject.iter_email().filter_map(|one| one.as_str().ok());
            addresses.map(GeneralName::RFC822Name).collect()
        }
    };

    if !link.subject.0.is_empty() {
        names.push(GeneralName::DirectoryName(subject.clone()));
    }

    // The common name stands for a host where the certificate has no other name of that kind.
    let host = common_name(subject.as_raw()).unwrap_or_default();
    let address = host.parse().ok().map(|address| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    });
    let implied = match &address {
        Some(address) => Some(GeneralName::IPAddress(address)),
        None => is_host_name(&host).then_some(GeneralName::DNSName(&host)),
    };
    let implied = implied.filter(|implied| !names.iter().any(|name| is_same_kind(name, implied)));
    let permitted = prepare_bases(constraints.permitted_subtrees.as_deref());
    let excluded = prepare_bases(constraints.excluded_subtrees.as_deref());
    budget.spend_comparisons(authority.der.len() + link.der.len())?;
    budget.spend_comparisons((names.len() + 1).saturating_mul(permitted.len() + excluded.len()))?;

    let mut all = names.iter().chain(&implied);
    match all.find(|name| !is_allowed(&permitted, &excluded, &Prepared::new(name))) {
        Some(name) => {
            Err(Cause::NameNotAllowed { name: describe(name), authority: authority.subject_text() })
        }
        None => Ok(()),
    }
}

/// Refuses constraints of which the parser has skipped a part: a malformed list, or a minimum or maximum.
pub(super) fn check_readable(authority: &Link<'_>) -> Result<(), Cause> {
    let Some(parsed) = extension!(authority, NameConstraints) else {
        return Ok(());
    };

    let lists = [&parsed.permitted_subtrees, &parsed.excluded_subtrees];
    let subtrees = lists.into_iter().flatten().flatten();
    let read = subtrees.filter(|subtree| !matches!(subtree.base, GeneralName::Invalid(..)));
    let mut extensions = authority.x509.extensions().iter();
    let raw = extensions.find(|extension| extension.oid.as_bytes() == NAME_CONSTRAINTS);
    let raw = raw.and_then(|raw| Der(raw.value).read_sequence());
    let raw = raw.unwrap_or(Der(&[]));
    let subtrees = raw.flat_map(|list| Der(list.content));
    let fields = subtrees.flat_map(|subtree| Der(subtree.content));
    let written = fields.filter(|field| field.whole != [0x80, 1, 0]);
    if raw.count() == lists.into_iter().flatten().count() && written.count() == read.count() {
        Ok(())
    } else {
        Err(Cause::MalformedExtension("nameConstraints"))
    }
}

/// A name or the base of a subtree, parsed once for all its comparisons.
struct Prepared<'a> {
    name: &'a GeneralName<'a>,
    directory: Option<Name>,
    url_host: Option<String>,
}

impl<'a> Prepared<'a> {
    fn new(name: &'a GeneralName<'a>) -> Self {
        let (directory, url) = match name {
            GeneralName::DirectoryName(name) => (Name::read(name), None),
            GeneralName::URI(url) => (None, url.parse::<hyper::Uri>().ok()),
            _ => (None, None),
        };
        let url = url.filter(|url| url.scheme().is_some());
        Self { name, directory, url_host: url.and_then(|url| url.host().map(str::to_owned)) }
    }
}

fn prepare_bases<'a>(subtrees: Option<&'a [GeneralSubtree<'a>]>) -> Vec<Prepared<'a>> {
    subtrees.into_iter().flatten().map(|subtree| Prepared::new(&subtree.base)).collect()
}

fn is_allowed(
    permitted: &[Prepared<'_>],
    excluded: &[Prepared<'_>],
    tested: &Prepared<'_>,
) -> bool {
    let covering = |bases: &[Prepared<'_>]| -> Vec<Option<bool>> {
        let bases = bases.iter().filter(|base| is_same_kind(base.name, tested.name));
        bases.map(|base| covers(base, tested)).collect()
    };
    let permitted = covering(permitted);
    let excluded = covering(excluded);
    !matches!(tested.name, GeneralName::Invalid(..))
        && excluded.iter().all(|covers| *covers == Some(false))
        && (permitted.is_empty() || permitted.contains(&Some(true)))
}

fn is_same_kind(one: &GeneralName<'_>, other: &GeneralName<'_>) -> bool {
    std::mem::discriminant(one) == std::mem::discriminant(other)
}

/// Whether a name is in the subtree of `base`. `None` where the two cannot be compared.
fn covers(base: &Prepared<'_>, tested: &Prepared<'_>) -> Option<bool> {
    use GeneralName::{DNSName, DirectoryName, IPAddress, RFC822Name, URI};

    Some(match (base.name, tested.name) {
        (DNSName(base), DNSName(name)) => prefix_before(name, base).is_some_and(|prefix| {
            prefix.is_empty() || base.is_empty() || prefix.ends_with('.') != base.starts_with('.')
        }),
        (RFC822Name(base), RFC822Name(name)) => prefix_before(name, base).is_some_and(|prefix| {
            let is_domain = !base.contains('@');
            prefix.is_empty() || is_domain && (base.starts_with('.') || prefix.ends_with('@'))
        }),
        (URI(base), URI(_)) => prefix_before(tested.url_host.as_ref()?, base)
            .is_some_and(|prefix| prefix.is_empty() || base.starts_with('.')),
        (IPAddress(base), IPAddress(address)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            let masked = address.iter().zip(mask).map(|(byte, mask)| byte & mask);
            base.len() == 2 * address.len() && masked.eq(network.iter().copied())
        }
        (DirectoryName(_), DirectoryName(_)) => {
            tested.directory.as_ref()?.0.starts_with(&base.directory.as_ref()?.0)
        }
        _ => return None,
    })
}

/// The part of `name` before `suffix`, whose case does not count.
fn prefix_before<'a>(name: &'a str, suffix: &str) -> Option<&'a str> {
    let (prefix, end) = name.split_at_checked(name.len().checked_sub(suffix.len())?)?;
    end.eq_ignore_ascii_case(suffix).then_some(prefix)
}

/// Whether constraints for hosts apply to a common name. They must apply to `*.example.com` and `a_b.example.com`, which
/// match hosts. As in Java, `a_b` is the name of a user.
fn is_host_name(text: &str) -> bool {
    let has_only =
        |signs: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c));
    if text.contains(['.', '*']) {
        has_only("-_.*")
    } else {
        has_only("-") && text.starts_with(|c: char| c.is_ascii_alphanumeric())
    }
}

fn describe(name: &GeneralName<'_>) -> String {
    let address = |bytes: &[u8]| {
        let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
        v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
    };
    match name {
        GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => {
            (*text).to_owned()
        }
        GeneralName::DirectoryName(name) => format_name(name.as_raw()),
        GeneralName::IPAddress(bytes) => {
            address(bytes).map_or_else(|_| "of a malformed address".to_owned(), |a| a.to_string())
        }
        _ => "of an unusual type in its subjectAltName".to_owned(),
    }
}
