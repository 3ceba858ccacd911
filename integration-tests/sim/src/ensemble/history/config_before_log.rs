//! A reconfiguration is in a file before it is in the log.

use zk_service::ids::ServerId;

use super::{CONFIG_BEFORE_LOG, Judgement, broken};

/// Judges a reconfiguration that a server logs while its files have the version `known`. After a restart the server must
/// know that the new quorum counts.
pub fn config_logged(server: ServerId, zxid: i64, known: i64) -> Judgement {
    if known >= zxid {
        return (CONFIG_BEFORE_LOG, Ok(()));
    }
    broken(
        CONFIG_BEFORE_LOG,
        format!("{server} logs the reconfiguration 0x{zxid:x}, its files have 0x{known:x}"),
    )
}
