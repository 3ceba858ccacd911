//! The fields of a certificate that servers and operators look at, and the hosts that it is for (Java:
//! `HostnameChecker`, `ZKHostnameVerifier`).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rustls::pki_types::CertificateDer;

use super::der::{BIT_STRING, CONTEXT, Der, INTEGER, OCTET_STRING, OID, SEQUENCE, Value};
use super::name;

const ALTERNATIVE_NAMES: [u8; 3] = [0x55, 0x1d, 0x11];
const BOOLEAN: u8 = 1;
const DNS_NAME: u8 = 0x82;
const ADDRESS: u8 = 0x87;

/// A certificate's fields; slices are of its DER.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fields<'a> {
    pub(super) issuer: &'a [u8],
    pub(super) subject: &'a [u8],
    /// seconds since 1970
    pub(super) not_after: i64,
    /// `SubjectPublicKeyInfo`
    pub(super) public_key: &'a [u8],
    extensions: &'a [u8],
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
        let addresses = addresses.iter().map(IpAddr::to_string);
        Some(Self {
            subject: name::format_name(fields.subject),
            issuer: name::format_name(fields.issuer),
            names: hosts.into_iter().chain(addresses).collect(),
            not_after: fields.not_after,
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

impl<'a> Fields<'a> {
    pub(super) fn read(der: &'a [u8]) -> Option<Self> {
        let mut certificate = Der(der).read_sequence()?;
        let signed = certificate.next().filter(|value| value.tag == SEQUENCE)?;
        certificate.expect_tag(SEQUENCE)?;
        certificate.expect_tag(BIT_STRING)?;
        let mut fields = Der(signed.content);
        fields.read_optional(CONTEXT);
        fields.expect_tag(INTEGER)?;
        fields.expect_tag(SEQUENCE)?;
        let issuer = fields.next()?.whole;
        let mut validity = fields.read_sequence()?;
        validity.next()?;
        let not_after = parse_time(validity.next()?)?;
        let subject = fields.next()?.whole;
        let public_key = fields.next()?.whole;
        let extensions = fields.find(|value| value.tag == CONTEXT | 3);
        let extensions = match extensions {
            Some(extensions) => Der(extensions.content).expect_tag(SEQUENCE)?,
            None => &[],
        };
        Some(Self {
            issuer,
            subject,
            not_after,
            public_key,
            extensions,
        })
    }

    fn extension(&self, oid: &[u8]) -> Option<&'a [u8]> {
        Der(self.extensions).find_map(|extension| {
            let mut fields = Der(extension.content);
            if fields.expect_tag(OID)? != oid {
                return None;
            }
            fields.read_optional(BOOLEAN);
            fields.expect_tag(OCTET_STRING)
        })
    }

    /// Algorithm and bits of the public key.
    pub(super) fn key(&self) -> Option<(&'a [u8], &'a [u8])> {
        let mut fields = Der(self.public_key).read_sequence()?;
        let algorithm = fields.expect_tag(SEQUENCE)?;
        Some((algorithm, fields.expect_tag(BIT_STRING)?.get(1..)?))
    }

    /// Host names and addresses of the extension for them.
    pub(super) fn names(&self) -> (Vec<String>, Vec<IpAddr>) {
        let (mut hosts, mut addresses) = (Vec::new(), Vec::new());
        let names = self.extension(&ALTERNATIVE_NAMES);
        let names = names.and_then(|value| Der(value).read_sequence());
        for name in names.into_iter().flatten() {
            match (name.tag, name.content) {
                (DNS_NAME, host) => hosts.push(String::from_utf8_lossy(host).into_owned()),
                (ADDRESS, bytes) => addresses.extend(parse_address(bytes)),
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
        match hosts.is_empty() {
            true => common_name().is_some_and(|cn| matches(host, &cn)),
            false => hosts.iter().any(|name| matches(host, name)),
        }
    }
}

/// `*` stands for a part of a name without a dot.
fn matches(host: &str, pattern: &str) -> bool {
    let host = host.trim_end_matches('.').to_lowercase();
    let pattern = pattern.to_lowercase();
    let Some((before, behind)) = pattern.split_once('*') else {
        return host == pattern;
    };
    let has_domain = behind
        .split_once('.')
        .is_some_and(|(_, domain)| !domain.is_empty());
    let covered = host
        .strip_prefix(before)
        .and_then(|rest| rest.strip_suffix(behind));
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

/// `UTCTime` (two digits of the year) or `GeneralizedTime`, in seconds since 1970.
fn parse_time(time: Value<'_>) -> Option<i64> {
    let text = std::str::from_utf8(time.content).ok()?.strip_suffix('Z')?;
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let (year, rest) = match (time.tag, text.len()) {
        (0x17, 12) => {
            let year: i64 = text[..2].parse().ok()?;
            (
                if year < 50 { 2000 + year } else { 1900 + year },
                &text[2..],
            )
        }
        (0x18, 14) => (text[..4].parse().ok()?, &text[4..]),
        _ => return None,
    };
    let part = |at: usize| rest[at..at + 2].parse::<i64>().ok();
    let (month, day) = (part(0)?, part(2)?);
    if !(1..=12).contains(&month) {
        return None;
    }
    // Days since 1970 of the calendar that begins with March.
    let (y, m) = if month > 2 {
        (year, month - 3)
    } else {
        (year - 1, month + 9)
    };
    let days = 365 * y + y.div_euclid(4) - y.div_euclid(100) + y.div_euclid(400);
    let days = days + (153 * m + 2) / 5 + day - 1 - 719_468;
    Some(days * 86_400 + part(4)? * 3600 + part(6)? * 60 + part(8)?)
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

    #[test]
    fn times_are_seconds_since_1970() {
        let time = |tag, text: &'static str| {
            parse_time(Value {
                tag,
                content: text.as_bytes(),
                whole: &[],
            })
        };
        assert_eq!(time(0x17, "700101000000Z"), Some(0));
        assert_eq!(time(0x17, "240229120000Z"), Some(1_709_208_000));
        assert_eq!(time(0x18, "20500101000000Z"), Some(2_524_608_000));
        assert_eq!(time(0x17, "2402291200Z"), None);
    }
}
