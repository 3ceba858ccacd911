//! A writer of certificates and CRLs, which also writes those that other tools refuse to make.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::CertificateDer;

use crate::pool::{Hash, Key};

pub(crate) const KEY_USAGE: &str = "2.5.29.15";
pub(crate) const ALTERNATIVE_NAMES: &str = "2.5.29.17";
pub(crate) const BASIC_CONSTRAINTS: &str = "2.5.29.19";
pub(crate) const NAME_CONSTRAINTS: &str = "2.5.29.30";
pub(crate) const DISTRIBUTION_POINTS: &str = "2.5.29.31";
pub(crate) const EXTENDED_USAGE: &str = "2.5.29.37";
pub(crate) const UTF8: u8 = 12;
pub(crate) const DNS: u8 = 0x82;
pub(crate) const URI: u8 = 0x86;
/// Bits of keyUsage.
pub(crate) const SIGNS: u8 = 0x80;
pub(crate) const SIGNS_CERTIFICATES: u8 = 0x04;
pub(crate) const SIGNS_CRLS: u8 = 0x02;

pub(crate) fn value(tag: u8, content: &[u8]) -> Vec<u8> {
    let head = match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&head, content].concat()
}

pub(crate) fn sequence(values: &[Vec<u8>]) -> Vec<u8> {
    value(0x30, &values.concat())
}

pub(crate) fn integer(number: u32) -> Vec<u8> {
    let bytes = u64::from(number).to_be_bytes();
    value(2, &bytes[7 - (32 - number.leading_zeros() as usize) / 8..])
}

pub(crate) fn oid(text: &str) -> Vec<u8> {
    let mut arcs: Vec<u128> = text.split('.').map(|arc| arc.parse().unwrap()).collect();
    arcs[1] += 40 * arcs[0];
    let mut bytes = Vec::new();
    for arc in &arcs[1..] {
        let high = (1..19).rev().map(|n| arc >> (7 * n)).filter(|part| *part > 0);
        bytes.extend(high.map(|part| part as u8 | 0x80));
        bytes.push(*arc as u8 & 0x7f);
    }
    value(6, &bytes)
}

pub(crate) fn bits(byte: u8) -> Vec<u8> {
    value(3, &[byte.trailing_zeros() as u8 % 8, byte])
}

pub(crate) fn attribute(kind: &str, tag: u8, text: &str) -> Vec<u8> {
    let bytes = match tag {
        30 => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => text.as_bytes().to_vec(),
    };
    value(0x31, &sequence(&[oid(kind), value(tag, &bytes)]))
}

/// `O=organization` and `CN=common`, in strings of this type.
pub(crate) fn name(organization: &str, common: &str, tag: u8) -> Vec<u8> {
    let parts = [("2.5.4.10", organization), ("2.5.4.3", common)].into_iter();
    let parts = parts.filter(|(_, text)| !text.is_empty());
    sequence(&Vec::from_iter(parts.map(|(kind, text)| attribute(kind, tag, text))))
}

pub(crate) fn authority_constraints(path_length: Option<u32>) -> Vec<u8> {
    let limit = path_length.map(integer).unwrap_or_default();
    sequence(&[value(1, &[0xff]), limit])
}

/// The field `distributionPoint` with a URL.
pub(crate) fn point(url: &str) -> Vec<u8> {
    value(0xa0, &value(0xa0, &value(URI, url.as_bytes())))
}

pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    let body = STANDARD.encode(der);
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}

fn new_year(year: u32) -> Vec<u8> {
    match year {
        ..2050 => value(0x17, format!("{:02}0101000000Z", year % 100).as_bytes()),
        _ => value(0x18, format!("{year}0101000000Z").as_bytes()),
    }
}

/// Whether each is critical, and its value.
type Extensions = BTreeMap<&'static str, (bool, Vec<u8>)>;

fn encode_extensions(tag: u8, extensions: &Extensions) -> Vec<u8> {
    let all = extensions.iter().map(|(id, (is_critical, content))| {
        let flag = is_critical.then(|| value(1, &[0xff]));
        sequence(&[oid(id), flag.unwrap_or_default(), value(4, content)])
    });
    if extensions.is_empty() { Vec::new() } else { value(tag, &sequence(&Vec::from_iter(all))) }
}

pub(crate) fn sign(content: Vec<u8>, key: &Key, hash: Hash) -> Vec<u8> {
    let signature = [vec![0], key.sign(hash, &content)].concat();
    sequence(&[content, key.algorithm(hash), value(3, &signature)])
}

/// A certificate before it is signed.
#[derive(Debug, Clone)]
pub(crate) struct Draft {
    pub(crate) subject: Vec<u8>,
    pub(crate) key: &'static Key,
    pub(crate) issuer: Vec<u8>,
    pub(crate) signer: &'static Key,
    pub(crate) hash: Hash,
    pub(crate) serial: u32,
    pub(crate) years: (u32, u32),
    /// an end that replaces the second year
    pub(crate) end: Option<jiff::Timestamp>,
    /// A certificate without any has version 1.
    pub(crate) extensions: Extensions,
}

impl Draft {
    pub(crate) fn root(common_name: &str, key: &'static Key) -> Self {
        let subject = name("Example", common_name, UTF8);
        let root = Self {
            issuer: subject.clone(),
            subject,
            key,
            signer: key,
            hash: Hash::Sha256,
            serial: 1,
            years: (2020, 2120),
            end: None,
            extensions: Extensions::new(),
        };
        root.with(BASIC_CONSTRAINTS, authority_constraints(None))
            .with(KEY_USAGE, bits(SIGNS_CERTIFICATES | SIGNS_CRLS))
    }

    pub(crate) fn authority(&self, common_name: &str, key: &'static Key) -> Self {
        Self {
            issuer: self.subject.clone(),
            signer: self.key,
            serial: self.serial + 1,
            ..Self::root(common_name, key)
        }
    }

    /// A certificate for the host `common_name`.
    pub(crate) fn leaf(&self, common_name: &str, key: &'static Key) -> Self {
        let mut leaf = self.authority(common_name, key);
        leaf.extensions.clear();
        let names = sequence(&[value(DNS, common_name.as_bytes())]);
        leaf.with(ALTERNATIVE_NAMES, names)
    }

    pub(crate) fn with(mut self, id: &'static str, content: Vec<u8>) -> Self {
        self.extensions.insert(id, (false, content));
        self
    }

    /// The signed part. Unlike most signatures it is the same in each run.
    pub(crate) fn content(&self) -> Vec<u8> {
        let version = (!self.extensions.is_empty()).then(|| value(0xa0, &integer(2)));
        let end = self.end.map(|end| end.strftime("%Y%m%d%H%M%SZ").to_string());
        let end = end.map_or_else(|| new_year(self.years.1), |end| value(0x18, end.as_bytes()));
        sequence(&[
            version.unwrap_or_default(),
            integer(self.serial),
            self.signer.algorithm(self.hash),
            self.issuer.clone(),
            sequence(&[new_year(self.years.0), end]),
            self.subject.clone(),
            self.key.public.clone(),
            encode_extensions(0xa3, &self.extensions),
        ])
    }

    pub(crate) fn sign(&self) -> CertificateDer<'static> {
        sign(self.content(), self.signer, self.hash).into()
    }

    /// The list in which this authority revokes `serials`.
    pub(crate) fn crl(&self, serials: &[u32]) -> CrlDraft {
        CrlDraft {
            issuer: self.subject.clone(),
            signer: self.key,
            hash: Hash::Sha256,
            years: (2022, Some(2120)),
            revoked: serials.iter().map(|serial| (*serial, 2021)).collect(),
            extensions: Extensions::new(),
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct CrlDraft {
    pub(crate) issuer: Vec<u8>,
    pub(crate) signer: &'static Key,
    pub(crate) hash: Hash,
    pub(crate) years: (u32, Option<u32>),
    /// serial numbers and years
    pub(crate) revoked: Vec<(u32, u32)>,
    pub(crate) extensions: Extensions,
}

impl CrlDraft {
    pub(crate) fn content(&self) -> Vec<u8> {
        let entry = |(serial, year): &(u32, u32)| sequence(&[integer(*serial), new_year(*year)]);
        let entries = Vec::from_iter(self.revoked.iter().map(entry));
        let entries = (!entries.is_empty()).then(|| sequence(&entries));
        sequence(&[
            integer(1),
            self.signer.algorithm(self.hash),
            self.issuer.clone(),
            new_year(self.years.0),
            self.years.1.map(new_year).unwrap_or_default(),
            entries.unwrap_or_default(),
            encode_extensions(0xa0, &self.extensions),
        ])
    }

    pub(crate) fn sign(&self) -> Vec<u8> {
        sign(self.content(), self.signer, self.hash)
    }
}
