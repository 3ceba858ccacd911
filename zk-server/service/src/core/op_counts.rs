//! Completed requests of this server's own clients, by type (Java: the counters `op_count_...`, since 3.10).

use proto::zk::OpCode;

use OpCode::{
    AddWatch, Check, CheckWatches, CloseSession, Create, Create2, CreateContainer, CreateSession,
    CreateTtl, Delete, DeleteContainer, Exists, GetAcl, GetAllChildrenNumber, GetChildren,
    GetChildren2, GetData, GetEphemerals, Multi, MultiRead, Ping, Reconfig, RemoveWatches, SetAcl,
    SetData, SetWatches, SetWatches2, Sync, WhoAmI,
};

/// Codes begin there.
const FIRST_OP_CODE: i32 = CloseSession as i32;
const CODES: usize = (WhoAmI as i32 - FIRST_OP_CODE + 1) as usize;

/// Operations that each name counts.
const KINDS: [(&str, &[OpCode]); 23] = [
    ("add_watch", &[AddWatch]),
    ("check", &[Check]),
    ("check_watches", &[CheckWatches]),
    ("close_session", &[CloseSession]),
    ("create", &[Create, Create2, CreateTtl, CreateContainer]),
    ("create_session", &[CreateSession]),
    ("delete", &[Delete, DeleteContainer]),
    ("exists", &[Exists]),
    ("get_acl", &[GetAcl]),
    ("get_all_children_number", &[GetAllChildrenNumber]),
    ("get_children", &[GetChildren, GetChildren2]),
    ("get_data", &[GetData]),
    ("get_ephemerals", &[GetEphemerals]),
    ("multi", &[Multi]),
    ("multi_read", &[MultiRead]),
    ("ping", &[Ping]),
    ("reconfig", &[Reconfig]),
    ("remove_watches", &[RemoveWatches]),
    ("set_acl", &[SetAcl]),
    ("set_data", &[SetData]),
    ("set_watches", &[SetWatches, SetWatches2]),
    ("sync", &[Sync]),
    ("who_am_i", &[WhoAmI]),
];

#[derive(Debug, Clone)]
pub struct OpCounts([u64; CODES]);

impl Default for OpCounts {
    fn default() -> Self {
        Self([0; CODES])
    }
}

impl OpCounts {
    pub(crate) fn add(&mut self, op: OpCode) {
        if let Some(count) = self.0.get_mut((op.code() - FIRST_OP_CODE) as usize) {
            *count += 1;
        }
    }

    /// By what follows `op_count_` in the name of the metric.
    pub fn count_of(&self, kind: &str) -> u64 {
        if kind == "total" {
            return self.0.iter().sum();
        }
        let found = KINDS.iter().find(|(name, _)| *name == kind);
        let ops = found.map_or(&[][..], |(_, ops)| ops);
        ops.iter().map(|op| self.0[(op.code() - FIRST_OP_CODE) as usize]).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_counts_under_one_name() {
        let mut counts = OpCounts::default();
        let counted = OpCode::ALL.iter().filter(|op| KINDS.iter().any(|(_, ops)| ops.contains(op)));
        for op in counted {
            counts.add(*op);
        }
        assert_eq!((counts.count_of("create"), counts.count_of("delete")), (4, 2));
        assert_eq!((counts.count_of("ping"), counts.count_of("unknown")), (1, 0));
        let sum: u64 = KINDS.iter().map(|(name, _)| counts.count_of(name)).sum();
        assert_eq!(counts.count_of("total"), sum);
    }
}
