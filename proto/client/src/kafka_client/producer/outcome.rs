//! The meaning of an answer to Produce for each batch.

use std::collections::BTreeMap;

use proto::kafka::ErrorCode;
use proto::kafka::messages::produce::ProduceResponse;

use super::DeliveryError;
use crate::kafka_client::CallError;

/// Result of one attempt to send one batch.
pub(super) enum Outcome {
    /// with the offset of the first record
    Done(i64),
    Again(String),
    /// the leader does not have the batches before this one, for example in a topic that was created again
    OutOfSequence(String),
    /// fewer records at once may do
    TooLarge(DeliveryError),
    Failed(DeliveryError),
}

pub(super) fn partition_outcomes(
    partitions: &[usize],
    answer: Result<Option<ProduceResponse>, CallError>,
) -> Vec<(usize, Outcome)> {
    let response = match answer {
        Ok(Some(response)) => response,
        Ok(None) => return partitions.iter().map(|p| (*p, Outcome::Done(-1))).collect(),
        Err(error) => {
            let again = |p: &usize| (*p, Outcome::Again(error.to_string()));
            return partitions.iter().map(again).collect();
        }
    };

    let mut results: BTreeMap<usize, Outcome> = BTreeMap::new();
    for p in response.responses.iter().flat_map(|t| &t.partition_responses) {
        let why = match &p.error_message {
            Some(message) => DeliveryError::Explained(format!("{}: {message}", p.error_code)),
            None => DeliveryError::Code(p.error_code),
        };
        let outcome = match p.error_code {
            // The broker has it from an earlier try whose answer was lost.
            ErrorCode::NONE | ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Outcome::Done(p.base_offset),
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::UNKNOWN_PRODUCER_ID => {
                Outcome::OutOfSequence(why.to_string())
            }
            error if error.is_retriable() => Outcome::Again(why.to_string()),
            ErrorCode::MESSAGE_TOO_LARGE => Outcome::TooLarge(why),
            _ => Outcome::Failed(why),
        };
        results.insert(usize::try_from(p.index).unwrap_or(usize::MAX), outcome);
    }

    let why = "the broker's answer leaves the partition out";
    let missing = || Outcome::Failed(DeliveryError::Explained(why.to_owned()));
    partitions.iter().map(|p| (*p, results.remove(p).unwrap_or_else(missing))).collect()
}
