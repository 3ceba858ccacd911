//! The comparison with the JDK. `VERDICTS_SEED=N` asks the JDK about the cases of that seed, and records its answers.

use std::collections::HashMap;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto_security::tls::{Cause, Crl, Rejection, Trust, Usage, WeakAlgorithms};
use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};

use crate::cases::Case;
use crate::encode::{CrlDraft, Draft};
use crate::rng::Rng;
use crate::{NOW, golden, pool};

const CASE_COUNT: usize = 1000;

struct Signed {
    chain: Vec<CertificateDer<'static>>,
    trusted: Vec<CertificateDer<'static>>,
    crls: Vec<Vec<u8>>,
    changes: Vec<&'static str>,
}

/// The cases of a seed, and a fingerprint that shows whether recorded verdicts belong to them.
fn generate(seed: u64) -> (Vec<Signed>, String) {
    let (mut rng, mut fingerprint) = (Rng::new(seed), Sha256::new());
    // A certificate has the same signature wherever it occurs.
    let mut signed = HashMap::new();
    let mut cases = Vec::new();
    for _ in 0..CASE_COUNT {
        let case = Case::generate(rng.next_u64());
        (case.crls.iter()).for_each(|crl| fingerprint.update(crl.content()));
        let mut sign = |draft: &Draft| {
            let identity = [draft.content(), draft.signer.public.clone()].concat();
            fingerprint.update(&identity);
            signed.entry(identity).or_insert_with(|| draft.sign()).clone()
        };
        cases.push(Signed {
            chain: case.chain.iter().map(&mut sign).collect(),
            trusted: case.trusted.iter().map(&mut sign).collect(),
            crls: case.crls.iter().map(CrlDraft::sign).collect(),
            changes: case.changes,
        });
    }
    (cases, STANDARD.encode(&fingerprint.finalize()[..12]))
}

/// Returns a line for each case: two verdicts, and the reasons.
fn ask_jdk(cases: &[Signed]) -> Vec<String> {
    fn list(items: &[impl AsRef<[u8]>]) -> String {
        Vec::from_iter(items.iter().map(|der| STANDARD.encode(der))).join(",")
    }
    let key = pool::key("p256", 0);
    let own = Draft::root("own", key).sign();
    let mut lines = vec![[list(&[&key.pkcs8]), list(&[own])].join(";")];
    for case in cases {
        lines.push([list(&case.chain), list(&case.trusted), list(&case.crls)].join(";"));
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, lines.join("\n")).unwrap();
    let mut java = Command::new("java");
    java.arg(golden("Verdicts.java")).arg(file.path());
    let output = java.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(str::to_owned).collect()
}

fn cases_and_verdicts() -> (Vec<Signed>, Vec<String>) {
    let file = golden("verdicts.txt");
    if let Ok(seed) = std::env::var("VERDICTS_SEED") {
        let (cases, fingerprint) = generate(seed.parse().unwrap());
        let answers = ask_jdk(&cases);
        let mut text = format!("{seed} {fingerprint}\n");
        for row in answers.chunks(25) {
            text += &(Vec::from_iter(row.iter().map(|answer| &answer[..2])).join(" ") + "\n");
        }
        std::fs::write(file, text).unwrap();
        return (cases, answers);
    }
    let text = std::fs::read_to_string(file).unwrap();
    let mut words = text.split_whitespace();
    let (cases, fingerprint) = generate(words.next().unwrap().parse().unwrap());
    let recorded = words.next().unwrap();
    assert_eq!(fingerprint, recorded, "the generator has changed: record with VERDICTS_SEED=1");
    (cases, words.map(str::to_owned).collect())
}

fn judge(case: &Signed, usage: Usage, are_allowed: bool) -> Result<(), Rejection> {
    let weak = WeakAlgorithms { are_allowed, ..WeakAlgorithms::default() };
    let crls = case.crls.iter().flat_map(|der| Crl::read_all("crls", der).unwrap());
    let trust = Trust::new("store".to_owned(), case.trusted.clone(), weak);
    trust.with_crls(crls.collect()).verify(&case.chain, usage, NOW)
}

#[test]
fn verdicts_equal_those_of_the_jdk() {
    let (cases, answers) = cases_and_verdicts();
    assert_eq!(answers.len(), CASE_COUNT);
    let (mut differences, mut accepted) = (Vec::new(), 0);
    for (n, (case, answer)) in cases.iter().zip(&answers).enumerate() {
        for (usage, mark) in [Usage::Client, Usage::Server].into_iter().zip(answer.chars()) {
            let mut verdict = judge(case, usage, false);
            if case.changes.contains(&"weak") && mark == '+' {
                match verdict.as_ref().map_err(|rejection| &rejection.cause) {
                    Err(Cause::Weak { .. }) => verdict = judge(case, usage, true),
                    Err(Cause::Broken(_)) => continue,
                    _ => {}
                }
            } else if case.changes.contains(&"weak") {
                verdict = verdict.or_else(|_| judge(case, usage, true));
            }
            accepted += usize::from(verdict.is_ok());
            if verdict.is_ok() != (mark == '+') {
                let changes = &case.changes;
                differences.push(format!("{n} {usage} {changes:?}: {verdict:?}; JDK: {answer}"));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    let percent = accepted * 100 / (2 * CASE_COUNT);
    assert!((35..=65).contains(&percent), "{percent}% are accepted");
}
