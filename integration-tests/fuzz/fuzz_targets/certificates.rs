//! Chains, trust stores and CRLs of any content: a verdict, and a name for each peer that is accepted.
#![no_main]
use libfuzzer_sys::fuzz_target;

#[path = "../../../proto/security/tests/certificates/exercise.rs"]
mod exercise;

/// 2027-01-15, when the certificates of the corpus are valid.
const NOW: i64 = 1_800_000_000;

fuzz_target!(|data: &[u8]| {
    exercise::exercise_input(data);
});
