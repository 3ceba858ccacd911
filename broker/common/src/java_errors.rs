//! Apache's texts for error codes, which scripts match (Java: `Errors`).

use std::fmt::Display;

use proto::kafka::ErrorCode;

/// Returns the default text of a code, followed by our reason. Java's clients show the default text only for a response
/// that has no text.
pub fn explain(code: ErrorCode, reason: impl Display) -> String {
    match java_exception_of(code) {
        Some((_, text)) => format!("{text} {reason}").trim_end().to_owned(),
        None => reason.to_string(),
    }
}

/// Formats a collection as Scala does in Apache's messages: `List(1, 2)`.
pub fn format_collection(class: &str, items: impl IntoIterator<Item = impl Display>) -> String {
    format!("{class}({})", join(items))
}

/// Formats items with commas between them.
pub fn join(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(", ")
}

/// The class of a code's exception, and its default text.
pub fn java_exception_of(error: ErrorCode) -> Option<(&'static str, &'static str)> {
    Some(match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            ("UnknownTopicOrPartitionException", "This server does not host this topic-partition.")
        }
        ErrorCode::INVALID_TOPIC_EXCEPTION => (
            "InvalidTopicException",
            "The request attempted to perform an operation on an invalid topic.",
        ),
        ErrorCode::LEADER_NOT_AVAILABLE => (
            "LeaderNotAvailableException",
            "There is no leader for this topic-partition as we are in the middle of a leadership \
             election.",
        ),
        ErrorCode::COORDINATOR_NOT_AVAILABLE => {
            ("CoordinatorNotAvailableException", "The coordinator is not available.")
        }
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => (
            "CoordinatorLoadInProgressException",
            "The coordinator is loading and hence can't process requests.",
        ),
        ErrorCode::NOT_COORDINATOR => {
            ("NotCoordinatorException", "This is not the correct coordinator.")
        }
        ErrorCode::INVALID_GROUP_ID => {
            ("InvalidGroupIdException", "The configured groupId is invalid.")
        }
        ErrorCode::GROUP_ID_NOT_FOUND => {
            ("GroupIdNotFoundException", "The group id does not exist.")
        }
        ErrorCode::NON_EMPTY_GROUP => ("GroupNotEmptyException", "The group is not empty."),
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => (
            "GroupSubscribedToTopicException",
            "Deleting offsets of a topic is forbidden while the consumer group is actively \
             subscribed to it.",
        ),
        ErrorCode::UNKNOWN_MEMBER_ID => {
            ("UnknownMemberIdException", "The coordinator is not aware of this member.")
        }
        ErrorCode::GROUP_AUTHORIZATION_FAILED => {
            ("GroupAuthorizationException", "Group authorization failed.")
        }
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
            ("TopicAuthorizationException", "Topic authorization failed.")
        }
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            ("ClusterAuthorizationException", "Cluster authorization failed.")
        }
        ErrorCode::NOT_CONTROLLER => {
            ("NotControllerException", "This is not the correct controller for this cluster.")
        }
        ErrorCode::INVALID_REPLICA_ASSIGNMENT => {
            ("InvalidReplicaAssignmentException", "Replica assignment is invalid.")
        }
        ErrorCode::NO_REASSIGNMENT_IN_PROGRESS => {
            ("NoReassignmentInProgressException", "No partition reassignment is in progress.")
        }
        ErrorCode::KAFKA_STORAGE_ERROR => {
            ("KafkaStorageException", "Disk error when trying to access log file on the disk.")
        }
        ErrorCode::LOG_DIR_NOT_FOUND => (
            "LogDirNotFoundException",
            "The user-specified log directory is not found in the broker config.",
        ),
        ErrorCode::REPLICA_NOT_AVAILABLE => (
            "ReplicaNotAvailableException",
            "The replica is not available for the requested topic-partition. Produce/Fetch requests and other \
             requests intended only for the leader or follower return NOT_LEADER_OR_FOLLOWER if the broker is not a \
             replica of the topic-partition.",
        ),
        ErrorCode::POLICY_VIOLATION => {
            ("PolicyViolationException", "Request parameters do not satisfy the configured policy.")
        }
        ErrorCode::OFFSET_OUT_OF_RANGE => (
            "OffsetOutOfRangeException",
            "The requested offset is not within the range of offsets maintained by the server.",
        ),
        ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE => {
            ("PreferredLeaderNotAvailableException", "The preferred leader was not available.")
        }
        ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE => (
            "EligibleLeadersNotAvailableException",
            "Eligible topic partition leaders are not available.",
        ),
        ErrorCode::REQUEST_TIMED_OUT => ("TimeoutException", "The request timed out."),
        ErrorCode::UNKNOWN_SERVER_ERROR => (
            "UnknownServerException",
            "The server experienced an unexpected error when processing the request.",
        ),
        ErrorCode::NOT_ENOUGH_REPLICAS => (
            "NotEnoughReplicasException",
            "Messages are rejected since there are fewer in-sync replicas than required.",
        ),
        ErrorCode::INVALID_REQUEST => (
            "InvalidRequestException",
            "This most likely occurs because of a request being malformed by the client library or the message was sent \
             to an incompatible broker. See the broker logs for more details.",
        ),
        _ => return None,
    })
}
