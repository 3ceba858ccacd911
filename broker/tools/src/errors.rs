//! Errors as Java's tools show them: the exception's class and its message (Java: `Errors`).

use proto::kafka::{ErrorCode, Str};

/// `org.apache.kafka.common.errors.X: message`, or the code's name where tools rarely meet it.
pub fn format_exception(error: ErrorCode) -> String {
    exception_with_reason(error, None)
}

/// The exception's class alone; `None` where there was no error.
pub fn exception_class(error: ErrorCode) -> Option<String> {
    error.is_some().then(|| match java_exception_of(error) {
        Some((class, _)) => format!("org.apache.kafka.common.errors.{class}"),
        None => error.to_string(),
    })
}

/// Formats an error with the broker's message.
pub fn exception_with_reason(error: ErrorCode, why: Option<&Str>) -> String {
    match java_exception_of(error) {
        Some((class, message)) => {
            let message = why.map_or(message, Str::as_str);
            format!("org.apache.kafka.common.errors.{class}: {message}")
        }
        None => message(error, why),
    }
}

/// The broker's message for an error, else Java's for its code.
pub fn message(error: ErrorCode, why: Option<&Str>) -> String {
    match (why, java_exception_of(error)) {
        (Some(why), _) => why.to_string(),
        (None, Some((_, message))) => message.to_owned(),
        (None, None) => error.to_string(),
    }
}

fn java_exception_of(error: ErrorCode) -> Option<(&'static str, &'static str)> {
    Some(match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => (
            "UnknownTopicOrPartitionException",
            "This server does not host this topic-partition.",
        ),
        ErrorCode::INVALID_TOPIC_EXCEPTION => (
            "InvalidTopicException",
            "The request attempted to perform an operation on an invalid topic.",
        ),
        ErrorCode::LEADER_NOT_AVAILABLE => (
            "LeaderNotAvailableException",
            "There is no leader for this topic-partition as we are in the middle of a leadership \
             election.",
        ),
        ErrorCode::COORDINATOR_NOT_AVAILABLE => (
            "CoordinatorNotAvailableException",
            "The coordinator is not available.",
        ),
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => (
            "CoordinatorLoadInProgressException",
            "The coordinator is loading and hence can't process requests.",
        ),
        ErrorCode::NOT_COORDINATOR => (
            "NotCoordinatorException",
            "This is not the correct coordinator.",
        ),
        ErrorCode::INVALID_GROUP_ID => (
            "InvalidGroupIdException",
            "The configured groupId is invalid.",
        ),
        ErrorCode::GROUP_ID_NOT_FOUND => {
            ("GroupIdNotFoundException", "The group id does not exist.")
        }
        ErrorCode::NON_EMPTY_GROUP => ("GroupNotEmptyException", "The group is not empty."),
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => (
            "GroupSubscribedToTopicException",
            "Deleting offsets of a topic is forbidden while the consumer group is actively \
             subscribed to it.",
        ),
        ErrorCode::UNKNOWN_MEMBER_ID => (
            "UnknownMemberIdException",
            "The coordinator is not aware of this member.",
        ),
        ErrorCode::GROUP_AUTHORIZATION_FAILED => {
            ("GroupAuthorizationException", "Group authorization failed.")
        }
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
            ("TopicAuthorizationException", "Topic authorization failed.")
        }
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => (
            "ClusterAuthorizationException",
            "Cluster authorization failed.",
        ),
        ErrorCode::NOT_CONTROLLER => (
            "NotControllerException",
            "This is not the correct controller for this cluster.",
        ),
        ErrorCode::INVALID_REPLICA_ASSIGNMENT => (
            "InvalidReplicaAssignmentException",
            "Replica assignment is invalid.",
        ),
        ErrorCode::NO_REASSIGNMENT_IN_PROGRESS => (
            "NoReassignmentInProgressException",
            "No partition reassignment is in progress.",
        ),
        ErrorCode::KAFKA_STORAGE_ERROR => (
            "KafkaStorageException",
            "Disk error when trying to access log file on the disk.",
        ),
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
        ErrorCode::POLICY_VIOLATION => (
            "PolicyViolationException",
            "Request parameters do not satisfy the configured policy.",
        ),
        ErrorCode::OFFSET_OUT_OF_RANGE => (
            "OffsetOutOfRangeException",
            "The requested offset is not within the range of offsets maintained by the server.",
        ),
        ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE => (
            "PreferredLeaderNotAvailableException",
            "The preferred leader was not available.",
        ),
        ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE => (
            "EligibleLeadersNotAvailableException",
            "Eligible topic partition leaders are not available.",
        ),
        _ => return None,
    })
}
