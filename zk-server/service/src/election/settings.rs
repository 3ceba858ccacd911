//! Times and options of elections.

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Time to wait for better votes once there is a quorum.
    pub finalize_ms: u64,
    /// Minimum of that time for a candidate without a history.
    pub founding_ms: u64,
    /// `fastleader.minNotificationInterval`
    pub min_interval_ms: u64,
    /// `fastleader.maxNotificationInterval`
    pub max_interval_ms: u64,
    /// `reconfigEnabled`: newer configurations are taken from notifications
    pub reconfig: bool,
    /// `multiAddress.enabled`
    pub multi_address: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            finalize_ms: 200,
            founding_ms: 0,
            min_interval_ms: 200,
            max_interval_ms: 3_000,
            reconfig: false,
            multi_address: false,
        }
    }
}
