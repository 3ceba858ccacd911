//! Values that a broker accepts, and that are probably numbers in another unit. The doctor and `deploy.sh` share these rules.

/// A shorter retention is a number in another unit.
pub const MIN_RETENTION_MS: i64 = 60_000;
/// A smaller size is a number of megabytes or gigabytes.
const MIN_SIZE_BYTES: i64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    DeletesRecords,
    RefusesWrites,
}

/// The least plausible value of a key.
#[derive(Debug, Clone, Copy)]
pub struct Floor {
    pub key: &'static str,
    pub harm: Harm,
    min: i64,
    unit: &'static str,
}

pub const FLOORS: [Floor; 5] = [
    Floor::new("log.retention.ms", MIN_RETENTION_MS, "milliseconds", Harm::DeletesRecords),
    Floor::new("log.retention.bytes", MIN_SIZE_BYTES, "bytes", Harm::DeletesRecords),
    Floor::new("message.max.bytes", MIN_SIZE_BYTES, "bytes", Harm::RefusesWrites),
    Floor::new("socket.request.max.bytes", MIN_SIZE_BYTES, "bytes", Harm::RefusesWrites),
    Floor::new("log.segment.bytes", MIN_SIZE_BYTES, "bytes", Harm::RefusesWrites),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slip {
    pub sentence: String,
    pub remedy: String,
}

impl Floor {
    const fn new(key: &'static str, min: i64, unit: &'static str, harm: Harm) -> Self {
        Self { key, harm, min, unit }
    }

    /// Returns `None` for a plausible value. A negative one means "no limit".
    pub fn judge(&self, value: i64) -> Option<Slip> {
        let Self { key, harm, min, unit } = *self;
        if !(0..min).contains(&value) {
            return None;
        }

        let effect = match harm {
            Harm::DeletesRecords => "records are deleted before most consumers read them",
            Harm::RefusesWrites => "the broker refuses most writes",
        };
        let remedy = match (value, harm) {
            (0, Harm::DeletesRecords) => format!("for no limit, set {key}=-1"),
            (0, Harm::RefusesWrites) => format!("for the default, remove {key}"),
            _ if unit == "bytes" => format!("for {value} MiB, set {key}={}", value << 20),
            _ => format!("for {value} hours, remove {key} and set log.retention.hours={value}"),
        };
        Some(Slip { sentence: format!("{key} is {value} {unit}: {effect}"), remedy })
    }
}
