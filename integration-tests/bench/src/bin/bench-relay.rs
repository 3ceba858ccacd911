//! One process of the benchmark's bare programs, which make only the system calls that a load needs.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Result;
use bench::{bare_broker, relay};
use clap::Parser;

#[derive(Debug, Parser)]
enum Args {
    /// One of three servers of an ensemble
    Zookeeper {
        number: usize,
        /// where clients connect
        clients: SocketAddr,
        /// where number 0 listens for the others
        quorum: SocketAddr,
        /// the file that stands for the log
        file: PathBuf,
    },
    /// A replica of a partition
    Broker {
        /// where a client or the leader connects
        listener: SocketAddr,
        /// the folder of the segments
        dir: PathBuf,
        /// the listeners of the followers
        followers: Vec<SocketAddr>,
    },
    /// A broker without followers that also serves fetches
    Single {
        listener: SocketAddr,
        /// the folder of the segments
        dir: PathBuf,
    },
}

fn main() -> Result<()> {
    match Args::parse() {
        Args::Zookeeper { number, clients, quorum, file } => {
            relay::serve(number, clients, quorum, &file)
        }
        Args::Broker { listener, dir, followers } => bare_broker::serve(listener, &dir, &followers),
        Args::Single { listener, dir } => bare_broker::single::serve(listener, &dir),
    }
}
