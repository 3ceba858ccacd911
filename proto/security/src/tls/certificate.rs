//! The fields of a certificate that servers and operators look at, and the hosts that it is for (Java:
//! `HostnameChecker`, `ZKHostnameVerifier`).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::Tag;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use super::der::{BIT_STRING, Der, SEQUENCE};
use super::name;
use super::pkix::extension;

/// Tag of a host name in `subjectAltName`.
const DNS_NAME: Tag = Tag(2);

/// A certificate's fields; slices are of its DER.
#[derive(Debug)]
pub(super) struct Fields<'a> {
    pub(super) issuer: &'a [u8],
    pub(super) subject: &'a [u8],
    /// `SubjectPublicKeyInfo`
    pub(super) public_key: &'a [u8],
    x509: X509Certificate<'a>,
}

/// A certificate for messages and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// as Java prints it: access control lists have this text
    pub subject: String,
    pub issuer: String,
    /// host names and addresses; the common name where there are no host names
    pub names: Vec<String>,
    /// seconds since 1970
    pub not_after: i64,
}

impl Summary {
    /// `None` where the bytes are no certificate.
    pub fn parse(certificate: &CertificateDer<'_>) -> Option<Self> {
        let fields = Fields::read(certificate)?;
        let (mut hosts, addresses) = fields.names();
        if hosts.is_empty() {
            let common_name = name::common_name(fields.subject);
            hosts.extend(common_name.filter(|name| name.parse::<IpAddr>().is_err()));
        }

        Some(Self {
            subject: name::format_name(fields.subject),
            issuer: name::format_name(fields.issuer),
            names: list_hosts(&hosts, &addresses),
            not_after: fields.not_after(),
        })
    }

    /// Whether clients that call a server by this name or address accept the certificate.
    pub fn matches_host(&self, host: &str) -> bool {
        match host.parse::<IpAddr>() {
            Ok(wanted) => self.names.iter().any(|name| name.parse() == Ok(wanted)),
            Err(_) => self.names.iter().any(|name| matches(host, name)),
        }
    }

    /// Whole days until the last one; negative when that has passed.
    pub fn days_left(&self, now: i64) -> i64 {
        (self.not_after - now).div_euclid(24 * 3600)
    }
}

/// The subject of a certificate, as Java prints it.
pub fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    Fields::read(certificate).map(|fields| name::format_name(fields.subject))
}

/// Lists names and addresses so that no name looks like an address, or like another name.
pub(super) fn list_hosts(names: &[String], addresses: &[IpAddr]) -> Vec<String> {
    let names = names.iter().map(|name| match name.parse::<IpAddr>() {
        Ok(_) => format!("DNS:{name}"),
        Err(_) => name.escape_default().to_string(),
    });
    names.chain(addresses.iter().map(IpAddr::to_string)).collect()
}

/// The entry of `subjectAltName` that a host needs, for a message. An address counts only with its type.
pub fn describe_needed_name(host: &str) -> String {
    match host.parse::<IpAddr>() {
        Ok(_) => format!("IP:{host}"),
        Err(_) => host.to_owned(),
    }
}

/// The names and addresses of a certificate, for a message.
pub(super) fn describe_hosts(hosts: &[String]) -> String {
    if hosts.is_empty() { "no host".to_owned() } else { hosts.join(", ") }
}

/// Whether the bytes have the outline of a certificate. A trust store may have one whose fields cannot be read: it
/// vouches for no peer.
pub(super) fn is_certificate(der: &[u8]) -> bool {
    let parts = Der(der).read_sequence().into_iter().flatten();
    parts.map(|part| part.tag).take(3).eq([SEQUENCE, SEQUENCE, BIT_STRING])
}

impl<'a> Fields<'a> {
    pub(super) fn read(der: &'a [u8]) -> Option<Self> {
        let (_, x509) = X509Certificate::from_der(der).ok()?;
        Some(Self {
            issuer: x509.tbs_certificate.issuer.as_raw(),
            subject: x509.tbs_certificate.subject.as_raw(),
            public_key: x509.tbs_certificate.subject_pki.raw,
            x509,
        })
    }

    pub(super) fn not_after(&self) -> i64 {
        self.x509.validity().not_after.timestamp()
    }

    /// Whether it names `serverAuth` among its usages.
    pub(super) fn is_for_servers(&self) -> bool {
        extension!(self, ExtendedKeyUsage).is_some_and(|usages| usages.server_auth)
    }

    /// The public key without its algorithm.
    pub(super) fn key_bits(&self) -> &[u8] {
        &self.x509.public_key().subject_public_key.data
    }

    /// Host names and addresses of `subjectAltName`.
    pub(super) fn names(&self) -> (Vec<String>, Vec<IpAddr>) {
        let mut hosts = Vec::new();
        let mut addresses = Vec::new();
        let names = extension!(self, SubjectAlternativeName).into_iter();
        for name in names.flat_map(|names| &names.general_names) {
            match name {
                GeneralName::DNSName(host) => hosts.push((*host).to_owned()),
                // A host name that is not UTF-8 still rules out the common name.
                GeneralName::Invalid(DNS_NAME, host) => {
                    hosts.push(String::from_utf8_lossy(host).into_owned())
                }
                GeneralName::IPAddress(bytes) => addresses.extend(parse_address(bytes)),
                _ => {}
            }
        }
        (hosts, addresses)
    }

    /// Whether it is for a server that clients call `host`. The common name counts where there are no other
    /// names, but never for an address.
    pub(super) fn matches_host(&self, host: &str) -> bool {
        let (hosts, addresses) = self.names();
        let common_name = || name::common_name(self.subject);
        if let Ok(wanted) = host.parse::<IpAddr>() {
            return addresses.contains(&wanted);
        }
        if hosts.is_empty() {
            common_name().is_some_and(|cn| matches(host, &cn))
        } else {
            hosts.iter().any(|name| matches(host, name))
        }
    }
}

/// `*` stands for a part of a name without a dot. Only ASCII has a case: Unicode makes a `k` of the sign for kelvin.
fn matches(host: &str, pattern: &str) -> bool {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let pattern = pattern.to_ascii_lowercase();
    let Some((before, behind)) = pattern.split_once('*') else {
        return host == pattern;
    };
    let has_domain = behind.split_once('.').is_some_and(|(_, domain)| !domain.is_empty());
    let covered = host.strip_prefix(before).and_then(|rest| rest.strip_suffix(behind));
    has_domain
        && !before.contains('.')
        && covered.is_some_and(|c| !c.is_empty() && !c.contains('.'))
}

fn parse_address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => Some(Ipv4Addr::from(<[u8; 4]>::try_from(bytes).ok()?).into()),
        16 => Some(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?).into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_cover_one_part_of_a_name() {
        for (host, pattern, expected) in [
            ("zk1.example.com", "ZK1.example.com", true),
            ("zk1.example.com", "*.example.com", true),
            ("zk1.example.com", "zk*.example.com", true),
            ("a.zk1.example.com", "*.example.com", false),
            ("example.com", "*.com", true),
            ("zk1", "*", false),
            ("zk1.example.com", "zk1.*.com", false),
        ] {
            assert_eq!(matches(host, pattern), expected, "{host} {pattern}");
        }
    }
}
