//! The features and releases of Apache Kafka 4.4 (Java: `Feature`, `MetadataVersion`). They say nothing about a cluster.

use kafka_record_tools::errors::Failure;
use proto::java::text::trim;

/// The versions that Kafka 3.9 or 4.4 formats, in the order of their levels from 1.
pub(crate) const METADATA_VERSIONS: [&str; 33] = [
    "3.0-IV1", "3.1-IV0", "3.2-IV0", "3.3-IV0", "3.3-IV1", "3.3-IV2", "3.3-IV3", "3.4-IV0",
    "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2", "3.7-IV0", "3.7-IV1",
    "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0", "4.0-IV1", "4.0-IV2",
    "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0", "4.4-IV0", "4.4-IV1",
    "4.4-IV2",
];

pub(crate) const METADATA_VERSION: &str = "metadata.version";
pub(crate) const KRAFT_VERSION: &str = "kraft.version";
pub(super) const GROUP_VERSION: &str = "group.version";
pub(super) const ELIGIBLE_VERSION: &str = "eligible.leader.replicas.version";
pub(super) const SHARE_VERSION: &str = "share.version";

/// The other features in Apache's order. Each level from 1 has the first level of the metadata that switches it on.
pub(super) const FEATURES: [(&str, &[usize]); 6] = [
    (KRAFT_VERSION, &[21]),
    ("transaction.version", &[24, 24]),
    (GROUP_VERSION, &[22]),
    (ELIGIBLE_VERSION, &[26]),
    (SHARE_VERSION, &[28, 31]),
    ("streams.version", &[29]),
];
const FIRST_LEVEL_WITH_ELIGIBLE: usize = 23;

/// A release such as `3.9` or `3.9.0` stands for its last version.
pub(crate) fn level_of_release(text: &str) -> Result<usize, Failure> {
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
pub(crate) fn parse_feature(text: &str) -> Result<(&str, usize), Failure> {
    let malformed = || {
        Failure(format!("Can't parse feature=level string {text}: write it as group.version=1."))
    };
    let (name, level) = text.split_once('=').ok_or_else(malformed)?;
    let name = trim(name);
    let level = trim(level).parse().map_err(|_| malformed())?;

    let levels = match FEATURES.iter().find(|(known, _)| *known == name) {
        Some((_, since)) => 0..=since.len(),
        None if name == METADATA_VERSION => 1..=METADATA_VERSIONS.len(),
        None => {
            let mut known = FEATURES.map(|(name, _)| name);
            known.sort_unstable();
            let known = known.join(", ");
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

/// Returns the answer to `version-mapping`.
pub(crate) fn format_mapping(release: Option<&str>) -> Result<String, Failure> {
    let release = release.unwrap_or(METADATA_VERSIONS[METADATA_VERSIONS.len() - 1]);
    let metadata_level = level_of_release(release)?;

    let mut lines = vec![format!("{METADATA_VERSION}={metadata_level} ({release})")];
    for (name, since) in FEATURES {
        let level = since.partition_point(|first| *first <= metadata_level);
        lines.push(format!("{name}={level}"));
    }
    Ok(lines.join("\n"))
}

/// Returns the answer to `feature-dependencies` about one `NAME=LEVEL`.
pub(crate) fn format_dependencies(text: &str) -> Result<String, Failure> {
    let metadata =
        |level: usize| format!("{METADATA_VERSION}={level} ({})", METADATA_VERSIONS[level - 1]);
    Ok(match parse_feature(text)? {
        (METADATA_VERSION, level) => format!("{} has no dependencies.", metadata(level)),
        (ELIGIBLE_VERSION, 1) => {
            format!("{ELIGIBLE_VERSION}=1 requires:\n    {}", metadata(FIRST_LEVEL_WITH_ELIGIBLE))
        }
        (name, level) => format!("{name}={level} has no dependencies."),
    })
}
