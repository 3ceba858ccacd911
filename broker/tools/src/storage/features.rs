//! Checks `--release-version` and `--feature` as Apache's format does. Neither has an effect here, but a command line that works
//! here should also work there.

use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::Arguments;

use super::{ADD_SCRAM, FEATURE, RELEASE_VERSION, VOTER_OPTIONS};
use crate::features::catalog::{
    KRAFT_VERSION, METADATA_VERSION, METADATA_VERSIONS, level_of_release, parse_feature,
};

const FIRST_LEVEL_WITH_SCRAM: usize = 11;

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
