//! Estimates how far back the records of each log directory reach, and when its disk is full. A log's rate is its size divided
//! by the age of its first record, so the estimate needs no history, and is there right after a start.

use std::cmp::Reverse;
use std::io::Read;
use std::path::{Path, PathBuf};

use proto::records::{BatchHeader, V2_OVERHEAD};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Volume;
use proto_status::findings::forecast::Forecast;

use crate::log::LogConfig;
use crate::shard::partition::Partition;
use crate::shard::serve::shards::Shards;

/// Only the largest logs are read.
const MAX_READ_LOGS: usize = 256;
/// A younger log counts as this old, because its first records say little about its rate.
const MIN_SPAN_MS: i64 = 3_600_000;
/// A disk that lasts for ten years does not fill.
const MAX_FORECAST_MS: u64 = 3650 * 24 * 3_600_000;

struct LogFacts {
    first_file: PathBuf,
    pub(super) bytes: u64,
    config: LogConfig,
    is_limited: bool,
    is_shortened: bool,
    has_longer_replica: bool,
    /// The name of a log that grows beyond `retention.bytes`.
    overgrown: Option<String>,
}

#[derive(Debug, Clone, Copy)]
struct Growth {
    pub(super) bytes: f64,
    bytes_per_ms: f64,
    /// the size beyond which retention or the limit deletes
    max_bytes: f64,
}

impl Growth {
    /// `min_age_ms` is `None` if the limit does not apply.
    fn new(bytes: u64, span_ms: i64, config: &LogConfig, min_age_ms: Option<i64>) -> Self {
        let bytes = bytes as f64;
        let bytes_per_ms = bytes / span_ms.max(MIN_SPAN_MS) as f64;
        if !config.delete {
            return Self { bytes, bytes_per_ms, max_bytes: f64::INFINITY };
        }

        let written_in = |ms: i64| bytes_per_ms * ms as f64;
        let segment = written_in(config.segment_ms).min(config.segment_bytes as f64);
        let limits = [
            (config.retention_ms >= 0).then(|| written_in(config.retention_ms) + segment),
            (config.retention_bytes >= 0).then_some(config.retention_bytes as f64 + segment),
            min_age_ms.map(written_in),
        ];
        let max_bytes = limits.into_iter().flatten().fold(f64::INFINITY, f64::min);
        Self { bytes, bytes_per_ms, max_bytes }
    }
}

/// Returns the time until these logs have grown by more than the `spare` bytes.
fn time_until_full(logs: &[Growth], spare: f64) -> Option<u64> {
    let is_full = |ms: u64| {
        let growths =
            logs.iter().map(|log| (log.bytes_per_ms * ms as f64).min(log.max_bytes - log.bytes));
        growths.sum::<f64>() > spare
    };
    let mut low = 0;
    let mut high = MAX_FORECAST_MS;
    while low < high {
        let middle = (low + high) / 2;
        if is_full(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    (low < MAX_FORECAST_MS).then_some(low)
}

fn read_first_timestamp(segment: &Path) -> Option<i64> {
    let mut bytes = [0; V2_OVERHEAD];
    std::fs::File::open(segment).ok()?.read_exact(&mut bytes).ok()?;
    Some(BatchHeader::parse(&bytes).ok()??.max_timestamp).filter(|ms| *ms > 0)
}

impl Shards {
    /// Returns the forecast of each usable log directory, by its configured path. Waits for the disk.
    pub fn forecasts(&self) -> Vec<(PathBuf, Forecast)> {
        let context = self.context();
        let Some((dirs, min_free)) = context.limiter.disks() else { return Vec::new() };
        let rules = context.limiter.rules.load_full();
        let mut all = self.survey(|hosted: &mut Partition| LogFacts {
            first_file: hosted.log.first_file(),
            bytes: hosted.log.size(),
            config: hosted.log.config().clone(),
            is_limited: hosted.is_limited(),
            is_shortened: hosted.log.is_shortened(),
            has_longer_replica: hosted.longer_replica().is_some(),
            overgrown: hosted.is_overgrown(now_ms()).then(|| hosted.name.to_string()),
        });

        all.sort_by_key(|log| Reverse(log.bytes));
        let describe = |dir: &Path| {
            let volume = Volume::read(dir).ok()?;
            let here = all.iter().filter(|log| log.first_file.ancestors().nth(2) == Some(dir));
            let overgrown = here.clone().filter_map(|log| log.overgrown.clone()).collect();
            let here = here.filter(|log| !log.config.compact);
            let mut forecast = Forecast {
                overgrown,
                limit_bytes: rules.size.bytes_of(volume.total_bytes),
                shorter_leaders: here.clone().filter(|log| log.has_longer_replica).count(),
                ..Forecast::default()
            };

            let mut growths = Vec::new();
            let mut read_bytes = 0.0;
            for log in here.clone().take(MAX_READ_LOGS).filter(|log| log.bytes > 0) {
                let Some(first_ms) = read_first_timestamp(&log.first_file) else { continue };
                let span_ms = now_ms().saturating_sub(first_ms).max(0);
                forecast.reach_ms = forecast.reach_ms.max(Some(span_ms.unsigned_abs()));

                if log.is_shortened {
                    forecast.limited_reach_ms = Some(
                        forecast.limited_reach_ms.unwrap_or(u64::MAX).min(span_ms.unsigned_abs()),
                    );
                }

                let growth = Growth::new(
                    log.bytes,
                    span_ms,
                    &log.config,
                    log.is_limited.then_some(rules.min_age_ms),
                );
                read_bytes += growth.bytes;
                growths.push(growth);
            }

            // the logs that were not read grow like the others
            let read_share = read_bytes / here.map(|log| log.bytes).sum::<u64>().max(1) as f64;
            let spare = volume.free_bytes as f64 - volume.min_free_bytes(min_free) as f64;
            forecast.full_in_ms =
                if spare < 0.0 { Some(0) } else { time_until_full(&growths, spare * read_share) };
            Some((dirs.log_dirs.configured_path(dir), forecast))
        };
        dirs.usable().filter_map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_fills_unless_retention_or_the_limit_ends_the_growth() {
        const DAY_MS: i64 = 24 * 3_600_000;
        // 100 bytes a day, and room for 1,050 more
        for (retention_days, retention_bytes, min_age_days, expected) in [
            (-1, -1, None, Some(10)),
            (30, -1, None, Some(10)),
            (7, -1, None, None),
            (-1, 500, None, None),
            (-1, -1, Some(0), None),
            (-1, -1, Some(7), None),
            (-1, -1, Some(30), Some(10)),
        ] {
            let retention_ms = retention_days * DAY_MS;
            let config = LogConfig {
                retention_ms,
                retention_bytes,
                segment_bytes: 100,
                ..LogConfig::default()
            };
            let growth =
                Growth::new(200, 2 * DAY_MS, &config, min_age_days.map(|days| days * DAY_MS));
            assert_eq!(
                time_until_full(&[growth], 1050.0).map(|ms| ms as i64 / DAY_MS),
                expected,
                "{growth:?}"
            );
        }
        assert_eq!(time_until_full(&[], 0.0), None);
    }
}
