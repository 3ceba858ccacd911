//! Why a command failed (Java: `CliException` and its kinds, `CliWrapperException.getMessage`).

use proto::zk::ErrorCode;
use proto_client::zk_client::Error;

/// Message of a failed command, with the exit code if no later one fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) message: String,
    pub(crate) code: i32,
    pub(super) is_connection_loss: bool,
}

impl Failure {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), code: 1, is_connection_loss: false }
    }

    /// Returns the failure of a command that has printed its own messages.
    pub(super) fn reported() -> Self {
        Self::new("")
    }

    pub(super) fn with_code(self, code: i32) -> Self {
        Self { code, ..self }
    }

    pub(super) fn not_found(command: &str) -> Self {
        Self::new(format!("Command not found: Command not found {command}")).with_code(127)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let Error::Keeper { code, path } = &error else {
            return Self::new(error.to_string());
        };

        let path = path.as_deref().unwrap_or("null");
        let text = match code {
            ErrorCode::NoNode => "Node does not exist: ",
            ErrorCode::NoChildrenForEphemerals => "Ephemerals cannot have children: ",
            ErrorCode::NodeExists => "Node already exists: ",
            ErrorCode::NotEmpty => "Node not empty: ",
            ErrorCode::NotReadOnly => "Not a read-only call: ",
            ErrorCode::InvalidAcl => "Acl is not valid : ",
            ErrorCode::NoAuth => "Insufficient permission : ",
            ErrorCode::BadArguments => "Arguments are not valid : ",
            ErrorCode::BadVersion => "version No is not valid : ",
            ErrorCode::QuotaExceeded => "Quota has exceeded : ",
            ErrorCode::ReconfigInProgress => {
                return Self::new(
                    "Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)",
                );
            }
            ErrorCode::NewConfigNoQuorum => {
                return Self::new(
                    "No quorum of new config is connected and up-to-date with the leader of last commmitted config - try invoking reconfiguration after new servers are connected and synced",
                );
            }
            ErrorCode::ConnectionLoss => {
                return Self { is_connection_loss: true, ..Self::new(error.to_string()) };
            }
            _ => return Self::new(error.to_string()),
        };
        Self::new(format!("{text}{path}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_read_as_in_java() {
        let text = |code, path: Option<&str>| {
            let path = path.map(str::to_owned);
            Failure::from(Error::Keeper { code, path }).message
        };
        assert_eq!(text(ErrorCode::NoNode, Some("/a")), "Node does not exist: /a");
        assert_eq!(text(ErrorCode::InvalidAcl, None), "Acl is not valid : null");
        assert_eq!(
            text(ErrorCode::NoWatcher, Some("/a")),
            "KeeperErrorCode = No such watcher for /a"
        );
        assert_eq!(
            text(ErrorCode::ReconfigDisabled, None),
            "KeeperErrorCode = Reconfig is disabled"
        );
    }
}
