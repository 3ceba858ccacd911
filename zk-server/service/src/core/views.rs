//! The configurations that a leader's reconfiguration starts from. What follows from them is
//! `core/pipeline/reconfig.rs`.

use std::collections::BTreeSet;

use crate::ids::ServerId;
use crate::quorum::View;

/// Configurations of the ensemble, as the leader knows them.
#[derive(Debug)]
pub(crate) struct Views {
    /// in force
    pub(crate) active: View,
    /// the last that was proposed
    pub(crate) seen: View,
    /// learners that take part in broadcast
    pub(crate) synced: BTreeSet<ServerId>,
}
