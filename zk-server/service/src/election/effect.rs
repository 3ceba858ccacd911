//! Orders of an election to the server that it belongs to.

use proto::quorum::{Notification, PeerState};

use super::ballot::Vote;
use crate::ids::ServerId;
use crate::quorum::View;

#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// The newest for a server takes the place of an unsent older one.
    Notify { to: ServerId, notification: Notification },
    /// The election is over: this server leads (`vote.leader` is its own id), follows or observes.
    Decided { vote: Vote, state: PeerState },
    /// A voter has a newer configuration with other members. To take it: `set_views`, then `look`.
    NewerView(View),
    /// A server that had a leader looks for one while this one has one (Java:
    /// `Leader.reportLookingSid`). `later`: in a round after the one that this decision is of.
    LooksAgain { server: ServerId, later: bool },
    /// The server has no data, and no longer waits for these voters before it helps to elect a leader.
    VotesWithout { unheard: Vec<ServerId> },
    /// The server is in doubt, and votes with its files all the same. This leader has the longest history.
    VotesInDoubt { leader: ServerId },
}
