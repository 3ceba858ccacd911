//! Changes of a running ensemble's membership (Java: `ZooKeeperAdmin.reconfigure`).

use proto::jute::Jute;
use proto::zk::request::ReconfigRequest;
use proto::zk::{ErrorCode, OpCode};

use super::{Ensemble, ZkClient};
use crate::proc::wait_until;

/// Wants what these lists name, and nothing else.
pub fn reconfig<'a>(joining: Option<&'a str>, leaving: Option<&'a str>) -> ReconfigRequest<'a> {
    ReconfigRequest {
        joining_servers: joining,
        leaving_servers: leaving,
        new_members: None,
        cur_config_id: -1,
    }
}

impl Ensemble {
    /// Asks these members in turn, as the superuser `super:secret`, until it is done: one that has just
    /// joined may not be in step yet, and one whose role changes closes its clients' connections. Asking
    /// again leads to the same members.
    #[track_caller]
    pub fn reconfigure(&self, through: &[usize], request: &ReconfigRequest<'_>) {
        let mut turn = through.iter().cycle();
        wait_until("the next configuration", || {
            let id = *turn.next().expect("a member to ask");
            let Ok(mut client) = ZkClient::connect(self.addr(id), 20_000) else {
                return false;
            };
            client.authenticate("digest", b"super:secret");
            let Ok((err, _)) = client.call(OpCode::Reconfig, &request.to_vec()) else {
                return false;
            };
            let waits = [ErrorCode::NewConfigNoQuorum, ErrorCode::ReconfigInProgress];
            let done = ErrorCode::from_code(err).expect("a code that is known");
            assert!(done == ErrorCode::Ok || waits.contains(&done), "{done:?}");
            done == ErrorCode::Ok
        });
    }
}
