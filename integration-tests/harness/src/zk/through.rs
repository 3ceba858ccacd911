//! Sessions with one member after another that bear an election in between, as Java's clients do.

use std::time::Duration;

use super::{Ensemble, Gone, Ticket, ZkClient};
use crate::proc::wait_until;

/// Of sessions that last as long as a test looks at something.
const SESSION_MS: i32 = 60_000;
/// Time limit for one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

impl Ensemble {
    /// Whether every running member has applied the same last transaction.
    pub fn is_level(&self) -> bool {
        let zxids: Vec<Option<String>> = self.running().iter().map(|&id| self.zxid(id)).collect();
        zxids[0].is_some() && zxids.iter().all(|zxid| *zxid == zxids[0])
    }

    /// Waits until every running member has applied the same last transaction.
    #[track_caller]
    pub fn wait_level(&self) {
        let mut looks = 0;
        wait_until("all members to reach one zxid", || {
            let level = self.is_level();
            // Before an epoch's first transaction its leader shows another zxid than the others: a
            // session is one.
            looks += 1;
            if !level && looks % 50 == 0 {
                let _ = self.session(self.running()[0]).map(ZkClient::close);
            }
            level
        });
    }

    /// Does it in a session with that member, which it then ends; once more in another session when the
    /// connection is lost: an election may come late, for Apache's members send old votes again.
    #[track_caller]
    pub fn through<T>(
        &self,
        id: usize,
        mut what: impl FnMut(&mut ZkClient) -> Result<T, Gone>,
    ) -> T {
        let mut done = Err(Gone);
        wait_until(&format!("member {id} to serve a client to the end"), || {
            done = self.session(id).and_then(|mut client| {
                let result = what(&mut client)?;
                client.close();
                Ok(result)
            });
            done.is_ok()
        });
        done.expect("it was waited for")
    }

    /// Opens a session with that member, as soon as it takes one: an election may come late.
    #[track_caller]
    pub fn connect(&self, id: usize, timeout: i32) -> ZkClient {
        self.resume(id, &Ticket::default(), timeout)
    }

    /// Resumes a session at that member, once it has seen what the client has. The session is 0 if the member does not know
    /// it.
    #[track_caller]
    pub fn resume(&self, id: usize, ticket: &Ticket, timeout: i32) -> ZkClient {
        let mut resumed = Err(Gone);
        wait_until("a member that is not behind the client", || {
            resumed = ZkClient::resume(self.addr(id), ticket, timeout, ANSWER_TIMEOUT);
            resumed.is_ok()
        });
        resumed.expect("it was waited for")
    }

    /// Gives up an answer that does not come, as from a server of Java's that took the request too early.
    fn session(&self, id: usize) -> Result<ZkClient, Gone> {
        ZkClient::resume(self.addr(id), &Ticket::default(), SESSION_MS, ANSWER_TIMEOUT)
    }
}
