//! A relay to ZooKeeper that ends a broker's session between a write and its answer.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use proto::zk::OpCode;

/// The next multi that names this path ends its session.
type Trigger = Mutex<Option<&'static str>>;

pub(crate) struct SessionEnder {
    pub(crate) connect_string: String,
    trigger: Arc<Trigger>,
}

impl SessionEnder {
    pub(crate) fn start(zookeeper: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let connect_string = listener.local_addr().unwrap().to_string();
        let ender = Self { connect_string, trigger: Arc::default() };

        let trigger = ender.trigger.clone();
        thread::spawn(move || {
            for broker in listener.incoming().map_while(Result::ok) {
                let Ok(server) = TcpStream::connect(zookeeper) else { return };
                let trigger = trigger.clone();
                thread::spawn(move || relay(&broker, &server, &trigger));
            }
        });
        ender
    }

    /// Runs a request whose first write below `path` takes effect, but gets no answer.
    pub(crate) fn interrupt<T>(&self, path: &'static str, request: impl FnOnce() -> T) -> T {
        *self.trigger.lock().unwrap() = Some(path);
        let answer = request();
        assert_eq!(*self.trigger.lock().unwrap(), None, "the request has written nothing");
        answer
    }
}

fn read_frame(mut stream: &TcpStream) -> io::Result<Vec<u8>> {
    let mut size = [0; 4];
    stream.read_exact(&mut size)?;
    let mut body = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut body)?;
    Ok([&size[..], &body].concat())
}

fn relay(mut broker: &TcpStream, mut server: &TcpStream, trigger: &Trigger) -> io::Result<()> {
    let is_ending = &AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(move || {
            while let Ok(answer) = read_frame(server) {
                if !is_ending.load(Ordering::Acquire) {
                    broker.write_all(&answer)?;
                }
            }
            broker.shutdown(Shutdown::Both)
        });

        // A request begins with its size, its xid and its operation.
        while let Ok(request) = read_frame(broker) {
            let is_multi = request[8..12] == (OpCode::Multi as i32).to_be_bytes();
            let text = String::from_utf8_lossy(&request);
            if is_multi && trigger.lock().unwrap().take_if(|path| text.contains(*path)).is_some() {
                is_ending.store(true, Ordering::Release);
                let close = [8, i32::MAX, OpCode::CloseSession as i32].map(i32::to_be_bytes);
                return server.write_all(&[request, close.concat()].concat());
            }
            server.write_all(&request)?;
        }
        server.shutdown(Shutdown::Both)
    })
}
