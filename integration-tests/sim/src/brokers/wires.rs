//! Connections for the broker's own async code. A task dials and asks, and the world carries that over its network.

use std::cell::Cell;
use std::rc::Rc;

use broker_common::ids::BrokerId;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::asks::{Answer, Ask};
use super::net::{ConnectOutcome, Party, Purpose};
use super::session::{Output, Shared};
use super::world::{World, node_of};

/// What a task learns of its connection. It has at most one open request, so at most two of these wait.
pub(super) enum News {
    Dialled(ConnectOutcome),
    Answered(Box<Answer>),
    Ended { is_orderly: bool },
}

/// What a task wants of the network.
pub(super) enum Order {
    Dial(BrokerId, UnboundedSender<News>),
    Ask(Box<Ask>),
    HangUp,
}

/// The number of a connection, which the world sets when it dials.
pub(super) type Number = Rc<Cell<u64>>;

/// A task's end of a connection. Dropping it closes the connection.
pub(super) struct Wire {
    shared: Shared,
    number: Number,
    news: UnboundedReceiver<News>,
    /// Once the connection has ended, whether the other side has closed it in order.
    pub(super) end: Option<bool>,
}

impl Wire {
    pub(super) async fn dial(shared: &Shared, peer: BrokerId) -> Result<Self, ConnectOutcome> {
        let (sender, news) = unbounded_channel();
        let mut wire = Self { shared: shared.clone(), number: Number::default(), news, end: None };
        wire.order(Order::Dial(peer, sender));
        match wire.news.recv().await {
            Some(News::Dialled(ConnectOutcome::Connected)) => Ok(wire),
            Some(News::Dialled(outcome)) => Err(outcome),
            _ => Err(ConnectOutcome::Failed),
        }
    }

    /// Returns `None` if the connection ends first.
    pub(super) async fn call(&mut self, ask: Ask) -> Option<Answer> {
        self.order(Order::Ask(Box::new(ask)));
        self.receive().await
    }

    /// Waits for an answer, or for the end of the connection.
    pub(super) async fn receive(&mut self) -> Option<Answer> {
        match self.news.recv().await? {
            News::Answered(answer) => return Some(*answer),
            News::Ended { is_orderly } => self.end = Some(is_orderly),
            News::Dialled(_) => {}
        }
        None
    }

    fn order(&self, order: Order) {
        self.shared.out(Output::Wire(self.number.clone(), order));
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        self.order(Order::HangUp);
    }
}

impl World {
    pub(super) fn carry_out(&mut self, node: usize, number: &Number, order: Order) {
        let Some(process) = self.at(node) else { return };
        let (life, conn) = (process.life, number.get());
        match order {
            Order::Dial(peer, news) => {
                let client = Party::Broker { node, life, purpose: Purpose::Wire };
                number.set(self.dial(client, node_of(peer)));
                if let Some(process) = self.at(node) {
                    process.wires.insert(number.get(), news);
                }
            }
            Order::Ask(ask) if process.wires.contains_key(&conn) => drop(self.ask(conn, *ask)),
            Order::Ask(_) => {}
            Order::HangUp => {
                process.wires.remove(&conn);
                self.hang_up(conn);
            }
        }
    }

    pub(super) fn tell_wire(&mut self, node: usize, conn: u64, news: News) {
        let Some(process) = self.at(node) else { return };
        let has_ended = matches!(news, News::Ended { .. });
        if let Some(task) = process.wires.get(&conn) {
            // The task may have dropped its end already.
            let _ = task.send(news);
        }
        if has_ended {
            process.wires.remove(&conn);
        }
    }
}
