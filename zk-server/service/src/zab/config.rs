//! Configurations of the ensemble inside transactions and packets (Java:
//! `QuorumPeer.configFromString`).

use proto::zk::OpCode;

use crate::ids::Zxid;
use crate::quorum::View;
use crate::tree::txn::{Body, Record};

#[derive(Debug)]
pub(super) enum Transaction {
    Plain,
    Reconfig(View),
}

/// Reads a transaction that a leader proposes: what can't be read back is never logged.
pub(super) fn parse_transaction(zxid: Zxid, record: &[u8]) -> Result<Transaction, String> {
    let unreadable =
        |error| format!("the transaction of proposal 0x{zxid:x} can't be read: {error}");
    let header = Record::check(record).map_err(unreadable)?;
    if Zxid(header.zxid) != zxid {
        let inner = header.zxid;
        return Err(format!("the proposal 0x{zxid:x} holds the transaction 0x{inner:x}"));
    }
    if header.op != OpCode::Reconfig.code() {
        return Ok(Transaction::Plain);
    }

    match Record::read(record).map_err(unreadable)?.body {
        Body::SetData { data, .. } => {
            let source = format!("transaction 0x{zxid:x}");
            parse_view(&source, data.unwrap_or_default()).map(Transaction::Reconfig)
        }
        _ => Ok(Transaction::Plain),
    }
}

pub(super) fn parse_view(source: &str, text: &[u8]) -> Result<View, String> {
    View::parse(source, text, true).map_err(|error| error.to_string())
}
