//! The first messages between two voters of Kafka nodes, whose channels share one port, and the rules by which they refuse
//! each other.
//!
//! 1. The dialling voter sends [`PREAMBLE`], and the other one sends [`ANSWER`] and a byte: 1 if it requires a login.
//! 2. The dialling voter logs in, if that is required.
//! 3. Each sends a [`Greeting`], the dialling one first. The rest of the connection is ZooKeeper's protocol of that channel.

use std::collections::BTreeMap;

use bytes::{Buf, BytesMut};
use serde::{Deserialize, Serialize};

use crate::ids::{Membership, QuorumId};

/// Kafka's request ApiVersions 0. Any Kafka server answers it without a login, and so shows what it is. The client id has the
/// version of this exchange.
pub(crate) const PREAMBLE: &[u8] = b"\0\0\0\x14\0\x12\0\0vote\0\x0azk-voter-1";
/// A voter's answer to [`PREAMBLE`].
pub(crate) const ANSWER: &[u8; 8] = b"zk-voter";
/// The correlation id of [`PREAMBLE`]. Kafka's answer has it after its length.
pub(crate) const CORRELATION_ID: &[u8; 4] = b"vote";

const MAX_GREETING_BYTES: usize = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Channel {
    Election,
    Zab,
}

/// The identity and the state of a voter. It travels as JSON after its length, and unknown fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) channel: Channel,
    /// the sender's node id
    pub(crate) node: i64,
    pub(crate) cluster_id: String,
    /// `HOST:PORT` by node id
    pub(crate) voters: BTreeMap<i64, String>,
    /// the quorum that the sender's data belongs to; `None` without data
    pub(crate) data_of: Option<QuorumId>,
    /// `currentEpoch`
    pub(crate) epoch: i64,
    /// only in a leader's answer to a voter that may follow it
    pub(crate) leads: Option<Membership>,
}

/// Reason for which two voters do not work together. Each text continues a sentence that names the other voter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error(
        "it has the cluster id {}, and this node has {ours}: correct the list of voters if it belongs to another cluster",
        .theirs.escape_debug()
    )]
    ClusterId { theirs: String, ours: String },
    #[error(
        "it has the voters {}, and this node has {ours}: give all nodes the same list",
        .theirs.escape_debug()
    )]
    Voters { theirs: String, ours: String },
    #[error("it has the node.id {0}, as this node has: give each node its own")]
    SameNode(i64),
    #[error("it says that it is node {0}, which is not in the list of voters")]
    NotListed(i64),
    #[error(
        "it and this node belong to two different quorums of one cluster id, which happens when most voters are formatted \
         again, and neither overwrites the other: choose the nodes whose data is to stay, and start the others with new, \
         formatted folders while you keep their old ones"
    )]
    OtherQuorum,
}

/// Bytes that are not a greeting.
#[derive(Debug, thiserror::Error)]
#[error("its greeting cannot be read")]
pub(crate) struct Malformed;

impl Greeting {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let json = serde_json::to_vec(self).unwrap_or_default();
        [&(json.len() as u32).to_be_bytes(), &json[..]].concat()
    }

    /// Takes a greeting from the front of `buffer`. `None`: it is not complete yet.
    pub(crate) fn decode(buffer: &mut BytesMut) -> Result<Option<Self>, Malformed> {
        let Some(length) = buffer.first_chunk().map(|head| u32::from_be_bytes(*head) as usize)
        else {
            return Ok(None);
        };
        if length > MAX_GREETING_BYTES {
            return Err(Malformed);
        }
        let Some(json) = buffer.get(4..4 + length) else {
            return Ok(None);
        };

        let greeting = serde_json::from_slice(json).map_err(|_| Malformed)?;
        buffer.advance(4 + length);
        Ok(Some(greeting))
    }

    /// Checks whether the sender of this greeting may work with the sender of `other`. Both come to the same result.
    pub(crate) fn check(&self, other: &Self) -> Result<(), Mismatch> {
        if self.cluster_id != other.cluster_id {
            let theirs = other.cluster_id.clone();
            return Err(Mismatch::ClusterId { theirs, ours: self.cluster_id.clone() });
        }
        if !self.has_voters_of(other) {
            let theirs = other.format_voters();
            return Err(Mismatch::Voters { theirs, ours: self.format_voters() });
        }
        if self.node == other.node {
            return Err(Mismatch::SameNode(self.node));
        }
        if !self.voters.contains_key(&other.node) {
            return Err(Mismatch::NotListed(other.node));
        }

        if self.is_endangered_by(other) || other.is_endangered_by(self) {
            return Err(Mismatch::OtherQuorum);
        }
        Ok(())
    }

    /// A node's own entry is not compared, because files often have `localhost` or `0.0.0.0` there.
    fn has_voters_of(&self, other: &Self) -> bool {
        let is_equal = |((id, ours), theirs): ((&i64, &String), &String)| {
            [self.node, other.node].contains(id) || ours.eq_ignore_ascii_case(theirs)
        };
        self.voters.keys().eq(other.voters.keys())
            && self.voters.iter().zip(other.voters.values()).all(is_equal)
    }

    /// Whether `other` could replace this voter's data with that of another quorum.
    fn is_endangered_by(&self, other: &Self) -> bool {
        let Some(ours) = self.data_of else {
            return false;
        };
        match other.leads.map(|membership| membership.quorum).or(other.data_of) {
            Some(theirs) => theirs != ours,
            // A voter without data would win each election with its later epoch, and then found another quorum.
            None => other.epoch > self.epoch,
        }
    }

    fn format_voters(&self) -> String {
        let voters = self.voters.iter().map(|(id, address)| format!("{id}@{address}"));
        voters.collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn voter(node: i64, data_of: Option<u64>, epoch: i64) -> Greeting {
        Greeting {
            channel: Channel::Election,
            node,
            cluster_id: "lab".to_owned(),
            voters: (0..3).map(|id| (id, format!("host{id}:9093"))).collect(),
            data_of: data_of.map(QuorumId),
            epoch,
            leads: None,
        }
    }

    fn leader(quorum: u64, data_of: Option<u64>) -> Greeting {
        let membership = Membership { quorum: QuorumId(quorum), session_key: [7; 16] };
        Greeting { leads: Some(membership), ..voter(1, data_of, 1) }
    }

    #[test]
    fn voter_with_data_works_only_with_its_own_quorum_and_with_fresh_voters() {
        let with_data = voter(0, Some(5), 3);
        for (other, is_accepted) in [
            (voter(1, Some(5), 9), true),
            (voter(1, None, 0), true),
            (leader(5, Some(5)), true),
            (voter(1, Some(6), 1), false),
            (voter(1, None, 4), false),
            (leader(6, None), false),
        ] {
            let expected = if is_accepted { Ok(()) } else { Err(Mismatch::OtherQuorum) };
            assert_eq!(with_data.check(&other), expected, "{other:?}");
            assert_eq!(other.check(&with_data), expected, "{other:?}");
        }
        assert_eq!(voter(0, None, 0).check(&leader(6, None)), Ok(()));
    }

    #[test]
    fn lists_may_differ_only_in_the_addresses_of_the_two_voters() {
        let with_entry = |id, address: &str| {
            let mut other = voter(1, None, 0);
            other.voters.insert(id, address.to_owned());
            voter(0, None, 0).check(&other).map_err(|mismatch| mismatch.to_string())
        };
        assert_eq!(with_entry(1, "localhost:9093"), Ok(()));
        assert!(with_entry(3, "host3:9093").is_err());
        let error = with_entry(2, "other:9093").unwrap_err();
        assert!(error.contains("2@other:9093") && error.contains("2@host2:9093"), "{error}");
    }

    #[test]
    fn greeting_is_read_when_it_is_complete() {
        let sent = leader(u64::MAX, Some(5));
        let bytes = sent.encode();
        assert_matches!(Greeting::decode(&mut bytes[..bytes.len() - 1].into()), Ok(None));
        let mut buffer = BytesMut::from(&[&bytes[..], b"rest"].concat()[..]);
        assert_eq!(Greeting::decode(&mut buffer).unwrap(), Some(sent));
        assert_eq!(&buffer[..], b"rest");
        assert!(Greeting::decode(&mut b"GET /"[..].into()).is_err());
    }
}
