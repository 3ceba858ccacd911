//! A client without the task that carries out its calls: a simulator drives the session machine, with a clock and a
//! network of its own.

use bytes::Bytes;
use proto::zk::ErrorCode;
use proto::zk::client::Session;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, watch};

use super::handle::{MAX_OUTSTANDING, ZkClient};
use super::task::{Callers, Command, Status};

/// The other end of a [`ZkClient`].
pub struct ByHand {
    commands: mpsc::Receiver<Command>,
    callers: Callers,
    is_left: bool,
}

impl ByHand {
    pub fn new(session: &Session) -> (ZkClient, Self) {
        let (commands, receiver) = mpsc::channel(MAX_OUTSTANDING);
        let (status, seen) = watch::channel(Status::from_session(session));
        let this = Self { commands: receiver, callers: Callers::new(status), is_left: false };
        (ZkClient::from_channels(commands, seen), this)
    }

    /// Gives the machine what was called. Once all handles are gone the session closes.
    pub fn submit_pending_calls(&mut self, session: &mut Session, now: u64) {
        while !self.is_left {
            match self.commands.try_recv() {
                Ok(command) => self.callers.handle_command(session, now, command),
                Err(TryRecvError::Empty) => return,
                Err(TryRecvError::Disconnected) => {
                    self.is_left = true;
                    session.close(now);
                }
            }
        }
    }

    /// Lets the handles see the session as it is now: before they get an event or an answer that follows from it.
    pub fn publish_status(&self, session: &Session) {
        self.callers.publish_status(session);
    }

    /// The machine's reply to a call.
    pub fn answer(&mut self, id: u64, result: Result<Bytes, ErrorCode>) {
        self.callers.answer(id, result);
    }
}
