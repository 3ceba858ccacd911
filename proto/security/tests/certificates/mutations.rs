//! Properties of generated chains in which one value is damaged. `TEST_SEED=N` repeats a run.

use proto_security::tls::name::format_name;
use x509_parser::asn1_rs::{Any, FromDer};

use crate::cases::Case;
use crate::encode::*;
use crate::exercise::{exercise, exercise_input};
use crate::rng::{self, Rng};

const CASE_COUNT: usize = 100;
const MUTATIONS_PER_CASE: usize = 10;
/// The types of strings that have the same bytes for ASCII.
const ASCII_TAGS: [u8; 5] = [UTF8, 19, 20, 22, 27];

#[allow(clippy::print_stdout, reason = "a failure needs its seed")]
fn seeded() -> Rng {
    let seed = rng::seed();
    println!("TEST_SEED={seed}");
    Rng::new(seed)
}

/// Returns the tags and contents of the values that fill these bytes.
fn split(mut bytes: &[u8]) -> Option<Vec<(u8, Vec<u8>)>> {
    let mut values = Vec::new();
    while let Some(tag) = bytes.first() {
        let (rest, any) = Any::from_der(bytes).ok()?;
        values.push((*tag, any.data.to_vec()));
        bytes = rest;
    }
    (!values.is_empty()).then_some(values)
}

/// Damages one value at any depth. The lengths around it stay right, so that parsers reach it.
fn mutate(bytes: &[u8], rng: &mut Rng) -> Vec<u8> {
    let Some(mut values) = split(bytes) else {
        let (mut bytes, at) = (bytes.to_vec(), rng.below(bytes.len() + 1));
        let (byte, count) =
            (*rng.pick(&[0, b'*', b'.', b'9', 0x80, 0x81, 0xff]), *rng.pick(&[1, 1, 9, 300]));
        match rng.below(3) {
            0 if at < bytes.len() => bytes[at] ^= 1 << rng.below(8),
            1 => bytes.truncate(at),
            _ => drop(bytes.splice(at..at, vec![byte; count])),
        }
        return bytes;
    };
    // The extensions come last, and so does the content of each.
    let at = if rng.chance(35) { values.len() - 1 } else { rng.below(values.len()) };
    match rng.below(40) {
        0 => drop(values.remove(at)),
        1 => values.push(values[at].clone()),
        2 => values[at].0 ^= 1 << rng.below(8),
        3 => values[at].1.clear(),
        4 => values[at].1.extend(rng.bytes(2)),
        _ => values[at].1 = mutate(&values[at].1, rng),
    }
    values.iter().flat_map(|(tag, content)| value(*tag, content)).collect()
}

#[test]
fn signed_damage_causes_no_panic_and_unsigned_damage_is_refused() {
    let (mut rng, mut accepted) = (seeded(), 0);
    for _ in 0..CASE_COUNT {
        let case = Case::generate(rng.next_u64());
        let drafts = [&case.chain[..], &case.trusted].concat();
        let signed = Vec::from_iter(drafts.iter().map(Draft::sign));
        let lists = Vec::from_iter(case.crls.iter().map(CrlDraft::sign));
        let links = case.chain.len();
        for _ in 0..MUTATIONS_PER_CASE {
            let (mut all, mut lists) = (signed.clone(), lists.clone());
            let at = rng.below(all.len() + lists.len());
            if let Some(draft) = drafts.get(at) {
                all[at] = sign(mutate(&draft.content(), &mut rng), draft.signer, draft.hash).into();
            } else {
                let draft = &case.crls[at - all.len()];
                lists[at - all.len()] =
                    sign(mutate(&draft.content(), &mut rng), draft.signer, draft.hash);
            }
            accepted += usize::from(exercise(&all[..links], &all[links..], &lists));
        }
        let (mut all, content) = (signed.clone(), drafts[0].content());
        all[0] = mutate(&signed[0], &mut rng).into();
        let is_intact = all[0].windows(content.len()).any(|part| part == content);
        assert!(!exercise(&all[..links], &all[links..], &lists) || is_intact, "{:?}", all[0]);
    }
    assert!(accepted > 0, "no damaged chain has reached the last rule");
}

#[test]
fn changed_subject_has_another_text() {
    let mut rng = seeded();
    for _ in 0..10_000 {
        let original = name("Example", "admin", *rng.pick(&[UTF8, 19, 30]));
        let changed = mutate(&original, &mut rng);
        let is_alike =
            |(a, b): (&u8, &u8)| a == b || ASCII_TAGS.contains(a) && ASCII_TAGS.contains(b);
        let is_same =
            original.len() == changed.len() && original.iter().zip(&changed).all(is_alike);
        assert!(is_same || format_name(&changed) != format_name(&original), "{changed:02x?}");
    }
}

#[test]
fn fuzzer_begins_with_an_accepted_chain() {
    let input = std::fs::read(crate::golden("../../fuzz/corpus/certificates/chain")).unwrap();
    assert!(exercise_input(&input));
    let mut rng = seeded();
    for _ in 0..200 {
        let mut changed = input.clone();
        changed[rng.below(input.len())] = rng.next_u64() as u8;
        exercise_input(&changed);
    }
}
