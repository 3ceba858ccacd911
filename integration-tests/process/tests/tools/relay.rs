//! The way from clients or a controller to one broker, which a test can watch and hold up.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

use harness::broker::BrokerConfig;
use harness::proc::Port;

/// A broker's second listener, `OUTER`, which advertises the address of a relay.
pub(super) struct OuterListener {
    pub(super) relay: Relay,
    /// the relay's address
    pub(super) address: String,
    /// the port at which the broker listens
    pub(super) port: Port,
}

impl OuterListener {
    /// The line that the broker needs if the listener has no security.
    pub(super) const PLAINTEXT: &str =
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OUTER:PLAINTEXT";

    /// Adds the listener to the file of a broker that has not started yet.
    pub(super) fn add_to(config: &BrokerConfig) -> Self {
        let (port, listener) = (Port::reserve(), TcpListener::bind("127.0.0.1:0").unwrap());
        let address = listener.local_addr().unwrap().to_string();

        let inner = format!("PLAINTEXT://{}", config.addr());
        let path = config.log_dir().with_file_name("server.properties");
        let mut file = File::options().append(true).open(path).unwrap();
        writeln!(file, "listeners={inner},OUTER://{}", port.addr()).unwrap();
        writeln!(file, "advertised.listeners={inner},OUTER://{address}").unwrap();

        Self { relay: Relay::start(listener, port.addr()), address, port }
    }
}

#[derive(Default)]
pub(super) struct Traffic {
    /// While it is set, answers are on their way from a distant broker.
    pub(super) holds_answers: bool,
    /// The next request with this text never arrives.
    pub(super) swallows: Option<&'static str>,
    /// Requests with this text wait.
    pub(super) delays: Option<&'static str>,
    /// So many of those requests pass before the first one waits.
    pub(super) undelayed: usize,
    /// the bytes of both directions
    pub(super) carried: String,
}

#[derive(Clone, Default)]
pub(super) struct Relay(Arc<(Mutex<Traffic>, Condvar)>);

impl Relay {
    pub(super) fn start(listener: TcpListener, broker: SocketAddr) -> Self {
        let relay = Self::default();
        let shared = relay.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let Ok(broker) = TcpStream::connect(broker) else { continue };
                for (from, to, is_answer) in [(&client, &broker, false), (&broker, &client, true)] {
                    let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    let relay = shared.clone();
                    std::thread::spawn(move || relay.forward(from, to, is_answer));
                }
            }
        });
        relay
    }

    pub(super) fn with<T>(&self, change: impl FnOnce(&mut Traffic) -> T) -> T {
        let result = change(&mut self.0.0.lock().unwrap());
        self.0.1.notify_all();
        result
    }

    fn forward(&self, mut from: TcpStream, mut to: TcpStream, is_answer: bool) {
        let (traffic, changed) = &*self.0;
        let mut buffer = vec![0; 1 << 16];
        while let Ok(size @ 1..) = from.read(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..size]);
            let is_held = |traffic: &mut Traffic| {
                if is_answer {
                    traffic.holds_answers
                } else if !traffic.delays.is_some_and(|delayed| text.contains(delayed)) {
                    false
                } else if traffic.undelayed > 0 {
                    traffic.undelayed -= 1;
                    false
                } else {
                    true
                }
            };
            let mut traffic = changed.wait_while(traffic.lock().unwrap(), is_held).unwrap();
            traffic.carried.push_str(&text);
            if traffic.swallows.take_if(|wanted| !is_answer && text.contains(*wanted)).is_some() {
                continue;
            }

            drop(traffic);
            if to.write_all(&buffer[..size]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }
}
