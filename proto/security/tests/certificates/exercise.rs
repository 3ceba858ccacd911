//! All that a server does with a stranger's certificates. The fuzz target `certificates` shares this file.

use proto_security::tls::{Crl, Summary, Trust, Usage, WeakAlgorithms, check_own_chain};
use ring::signature::Ed25519KeyPair;
use rustls::pki_types::CertificateDer;

use crate::NOW;

/// The seed of the key that all certificates of the corpus have.
const KEY_SEED: [u8; 32] = [7; 32];
/// The identifier of Ed25519, and the head of its signature.
const BEFORE_SIGNATURE: [u8; 10] = [0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 65, 0];
const MAX_PIECES: usize = 16;

/// Reads and judges a chain in each way. Returns whether it is accepted for any use.
pub(crate) fn exercise(
    chain: &[CertificateDer<'static>],
    trusted: &[CertificateDer<'static>],
    crls: &[Vec<u8>],
) -> bool {
    for summary in chain.iter().chain(trusted).filter_map(Summary::parse) {
        let _ = (summary.matches_host("host.example.com"), summary.days_left(NOW));
    }
    let lists = Vec::from_iter(crls.iter().flat_map(|der| Crl::read_all("crls", der)).flatten());
    for list in &lists {
        let _ = list.expiry_warning(NOW);
    }
    let weak = WeakAlgorithms { are_allowed: true, ..WeakAlgorithms::default() };
    let trust = Trust::new("store".to_owned(), trusted.to_vec(), weak).with_crls(lists);
    let _ = check_own_chain(chain, Usage::Server, weak, NOW).map_err(|why| why.to_string());
    let is_accepted = [Usage::Client, Usage::Server]
        .into_iter()
        .any(|usage| trust.verify(chain, usage, NOW).map_err(|why| why.to_string()).is_ok());
    assert!(!is_accepted || Summary::parse(&chain[0]).is_some(), "an accepted peer has no name");
    is_accepted
}

/// Exercises an input of the fuzzer: pieces with a role, two bytes of length, and a content. The role's remainder by 4 says
/// what the content is: the signed part of a link, of a trusted certificate or of a CRL, or else a whole link. Parts are
/// signed here, because no changed input would otherwise reach the rules behind the signatures.
pub(crate) fn exercise_input(mut input: &[u8]) -> bool {
    let key = Ed25519KeyPair::from_seed_unchecked(&KEY_SEED).unwrap();
    let sign = |part: &[u8]| {
        let content = [part, &BEFORE_SIGNATURE, key.sign(part).as_ref()].concat();
        [&[0x30, 0x82][..], &(content.len() as u16).to_be_bytes(), &content].concat()
    };
    let (mut chain, mut trusted, mut crls) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..MAX_PIECES {
        let [role, high, low, rest @ ..] = input else { break };
        let length = usize::from(u16::from_be_bytes([*high, *low]));
        let content;
        (content, input) = rest.split_at(length.min(rest.len()));
        match role % 4 {
            0 => chain.push(sign(content).into()),
            1 => trusted.push(sign(content).into()),
            2 => crls.push(sign(content)),
            _ => chain.push(content.to_vec().into()),
        }
    }
    exercise(&chain, &trusted, &crls)
}
