//! A learner of the test's (Java: `Learner`, `Observer`): one that registers with a leader and then only
//! reads.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a peer of tests")]

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use bytes::BytesMut;
use proto::quorum::{LearnerInfo, PROTOCOL_VERSION, PacketType, QuorumPacket};

use crate::proc::TEST_TIMEOUT;

/// A learner that registers and then only reads.
#[derive(Debug)]
pub struct Learner {
    socket: TcpStream,
    read: BytesMut,
}

impl Learner {
    #[track_caller]
    pub fn observes(port: u16, id: i64, last_zxid: i64) -> Self {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let mut learner = Self { socket, read: BytesMut::new() };
        let info =
            LearnerInfo { server: Some(id), protocol: PROTOCOL_VERSION, config_version: Some(0) };
        learner.send(&info.packet(PacketType::ObserverInfo, 0));
        let leader = learner.receive().expect("the leader's epoch");
        assert_eq!(leader.kind, PacketType::LeaderInfo);
        learner.send(&QuorumPacket::ack_epoch(last_zxid, Some(leader.zxid >> 32)));
        learner
    }

    fn send(&mut self, packet: &QuorumPacket) {
        let mut bytes = Vec::new();
        packet.encode(&mut bytes);
        self.socket.write_all(&bytes).unwrap();
    }

    /// `None` when the leader has closed the connection.
    #[track_caller]
    pub fn receive(&mut self) -> Option<QuorumPacket> {
        loop {
            if let Some(packet) = QuorumPacket::decode(&mut self.read, 1 << 20).unwrap() {
                return Some(packet);
            }
            let mut bytes = [0; 4096];
            match self.socket.read(&mut bytes) {
                Ok(0) => return None,
                Ok(read) => self.read.extend_from_slice(&bytes[..read]),
                Err(error) => {
                    assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "silence");
                    return None;
                }
            }
        }
    }

    /// First packet of the leader's sync.
    #[track_caller]
    pub fn sync(&mut self) -> Option<PacketType> {
        self.receive().map(|packet| packet.kind)
    }
}
