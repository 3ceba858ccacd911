//! Checks `--release-version` and `--feature` as Apache's format does. Neither has an effect here, but a command line that works
//! here should also work there.

use proto::java::text::trim;

use super::{ADD_SCRAM, FEATURE, RELEASE_VERSION, VOTER_OPTIONS};
use crate::errors::Failure;
use crate::shared::argparse::Arguments;

/// The versions that Kafka 3.9 or 4.4 formats, in the order of their levels from 1.
const METADATA_VERSIONS: [&str; 33] = [
    "3.0-IV1", "3.1-IV0", "3.2-IV0", "3.3-IV0", "3.3-IV1", "3.3-IV2", "3.3-IV3", "3.4-IV0",
    "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1",
    "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2",
    "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1",
    "4.4-IV2",
];
const FIRST_LEVEL_WITH_SCRAM: usize = 11;

const METADATA_VERSION: &str = "metadata.version";
const KRAFT_VERSION: &str = "kraft.version";
/// The other features of Kafka 4.4, each with its highest level.
const FEATURES: [(&str, usize); 6] = [
    ("eligible.leader.replicas.version", 1),
    ("group.version", 1),
    (KRAFT_VERSION, 1),
    ("share.version", 2),
    ("streams.version", 1),
    ("transaction.version", 2),
];

pub(super) fn check(arguments: &Arguments, has_voters_in_file: bool) -> Result<(), Failure> {
    let release = arguments.value(RELEASE_VERSION);
    let mut metadata_level = release.map(level_of_release).transpose()?;
    let has_voter_option = VOTER_OPTIONS.iter().any(|name| arguments.has(name));

    for text in arguments.values(FEATURE) {
        match parse_feature(text)? {
            (METADATA_VERSION, _) if release.is_some() => {
                return Err(Failure(format!(
                    "Use --release-version instead of --feature {METADATA_VERSION}=X to avoid ambiguity."
                )));
            }
            (METADATA_VERSION, level) => metadata_level = Some(level),
            (KRAFT_VERSION, 0) if has_voter_option && !has_voters_in_file => {
                return Err(Failure::new(
                    "Cannot set kraft.version to 0 if controller.quorum.voters is empty: leave that feature out.",
                ));
            }
            (KRAFT_VERSION, 1) if has_voters_in_file && !has_voter_option => {
                return Err(Failure::new(
                    "Cannot set kraft.version to 1 unless controller.quorum.voters is empty: leave that feature out.",
                ));
            }
            _ => {}
        }
    }

    let is_too_old = metadata_level.is_some_and(|level| level < FIRST_LEVEL_WITH_SCRAM);
    if is_too_old && arguments.has(ADD_SCRAM) {
        let first = METADATA_VERSIONS[FIRST_LEVEL_WITH_SCRAM - 1];
        return Err(Failure(format!(
            "SCRAM is only supported in {METADATA_VERSION} {first} or later."
        )));
    }
    Ok(())
}

/// A release such as `3.9` or `3.9.0` stands for its last version.
fn level_of_release(text: &str) -> Result<usize, Failure> {
    let release: Vec<&str> = text.split('.').take(2).collect();
    let release = release.join(".");
    let is_named = |version: &&str| {
        *version == release || version.split_once('-').is_some_and(|(own, _)| own == release)
    };

    let position = METADATA_VERSIONS.iter().rposition(is_named).ok_or_else(|| {
        let known = METADATA_VERSIONS.join(", ");
        Failure(format!(
            "Unknown {METADATA_VERSION} '{text}'. Supported {METADATA_VERSION} are: {known}"
        ))
    })?;
    Ok(position + 1)
}

/// Returns a known feature with one of its levels.
fn parse_feature(text: &str) -> Result<(&str, usize), Failure> {
    let malformed = || {
        Failure(format!("Can't parse feature=level string {text}: write it as group.version=1."))
    };
    let (name, level) = text.split_once('=').ok_or_else(malformed)?;
    let name = trim(name);
    let level = trim(level).parse().map_err(|_| malformed())?;

    let levels = match FEATURES.iter().find(|(known, _)| *known == name) {
        Some((_, highest)) => 0..=*highest,
        None if name == METADATA_VERSION => 1..=METADATA_VERSIONS.len(),
        None => {
            let known = FEATURES.map(|(name, _)| name).join(", ");
            return Err(Failure(format!(
                "Unsupported feature: {name}. Supported features are: {known}"
            )));
        }
    };
    if !levels.contains(&level) {
        return Err(Failure(format!("No feature:{name} with feature level {level}")));
    }
    Ok((name, level))
}
