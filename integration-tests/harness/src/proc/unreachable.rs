//! An address that neither takes nor refuses connections, as that of a machine that has vanished.
#![allow(clippy::disallowed_methods, reason = "plain sockets")]

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use nix::sys::socket::{Backlog, listen};

/// A port of this machine whose queue is full, and stays so until this is dropped.
#[derive(Debug)]
pub struct Dark {
    listener: TcpListener,
    _queue: Vec<TcpStream>,
}

impl Dark {
    #[allow(clippy::new_without_default, reason = "it takes a port")]
    pub fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let shortest = Backlog::new(0).expect("a length");
        listen(&listener, shortest).expect("our own socket");
        let addr = listener.local_addr().expect("it is bound");
        let taken = || TcpStream::connect_timeout(&addr, Duration::from_millis(300)).ok();
        let queue = std::iter::from_fn(taken).collect();
        Self { listener, _queue: queue }
    }

    pub fn addr(&self) -> SocketAddr {
        self.listener.local_addr().expect("it is bound")
    }
}
