//! Administrative requests about transactions. Part of the coordinator's machine. Mirrors the handlers of
//! DescribeTransactions and ListTransactions in Java's TransactionCoordinator.

use proto::kafka::ErrorCode;

use super::coordinator::TransactionCoordinator;
use super::effect::{Description, Filter, Listing, Now};
use super::state::{Status, Transaction};

/// States that no transaction here is seen in, and that may be asked for.
const PASSING: [&str; 2] = ["Dead", "PrepareEpochFence"];

impl TransactionCoordinator {
    pub fn describe(&self, transactional_id: &str) -> Result<Description, ErrorCode> {
        if transactional_id.is_empty() {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        let found = self.find(transactional_id)?;
        let state = &found.ok_or(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND)?.state;
        Ok(Description {
            status: state.status.name(),
            producer: state.producer,
            timeout_ms: state.timeout_ms,
            started_ms: state.started_ms,
            partitions: state.partitions.iter().cloned().collect(),
        })
    }

    /// The transactions of this broker, sorted; an error when some are still being loaded.
    pub fn list(&self, now: Now, filter: &Filter) -> Result<Vec<Listing>, ErrorCode> {
        if self.partitions.is_loading() {
            return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }

        let passes = |transaction: &Transaction| {
            let state = &transaction.state;
            let status = state.status.name();
            let id = state.producer.id;
            (filter.states.is_empty() || filter.states.iter().any(|wanted| wanted == status))
                && (filter.producer_ids.is_empty() || filter.producer_ids.contains(&id))
                && (filter.duration_ms < 0 || now.wall_ms - state.started_ms > filter.duration_ms)
        };

        Ok(self
            .transactions
            .iter()
            .filter(|(_, transaction)| passes(transaction))
            .map(|(id, transaction)| Listing {
                transactional_id: id.clone(),
                producer_id: transaction.state.producer.id,
                status: transaction.state.status.name(),
            })
            .collect())
    }

    /// Whether a transaction can be in a state of this name.
    pub fn is_state(name: &str) -> bool {
        Status::ALL.iter().any(|status| status.name() == name) || PASSING.contains(&name)
    }
}
