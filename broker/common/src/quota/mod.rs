//! Quotas as ZooKeeper and requests name them.

pub mod text;

/// Quota key of the connection rate, in ZooKeeper and in requests.
pub const CONNECTION_RATE: &str = "connection_creation_rate";

/// Type of a quota (QuotaType).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// bytes a second
    Produce,
    Fetch,
    /// hundredths of a thread's time
    Request,
    /// partitions made or deleted a second
    ControllerMutation,
}

impl Kind {
    pub const ALL: [Self; 4] =
        [Self::Produce, Self::Fetch, Self::Request, Self::ControllerMutation];

    /// Key of the quota in ZooKeeper and in requests.
    pub fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::ControllerMutation => "controller_mutation_rate",
        }
    }
}
