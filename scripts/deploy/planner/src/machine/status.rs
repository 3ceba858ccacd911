//! Asks this machine's servers, their status pages and the doctor, for `deploy.sh --status`. It needs no root, and writes nothing.

use std::collections::BTreeSet;

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access};
use proto::host_port::{connectable_host, strip_brackets};
use proto::kafka::listener::{protocol_of, split_listeners};
use proto::kafka::messages::metadata::MetadataResponse;
use proto_client::four_letter::{self, Srvr};
use proto_client::kafka_client::{Cluster, Options, Security};
use proto_security::kafka::ssl;
use proto_security::tls::Connector;
use proto_status::cluster::State;

use super::doctor::{Doctor, parse_findings};
use super::layout::find_config;
use super::processes::{Process, find_servers};
use super::servers::{is_trusted, read_settings};
use super::zookeeper::{block_on, find_local_address};
use super::{MAX_FILE_BYTES, list_store_lines, read_text};
use crate::Failure;
use crate::facts::Service::{self, Kafka, ZooKeeper};
use crate::settings::{PAGE_PORT, PAGE_PORT_KEY, Settings};
use crate::status::{Finding, NEEDS_KEY, Page, ServerState, Status};

/// The time for one answer of a server on this machine.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// A page first asks the other machines, and waits for one that is off.
const PAGE_TIMEOUT: Duration = Duration::from_secs(7);
/// The ports that `deploy.sh` gives to a broker, which are tried if its file cannot be read.
const USUAL_LISTENERS: &str = "PLAINTEXT://:9092,SSL://:9093";
/// The doctor reads the settings of its client from here, so that the owner's key is in no file.
const CLIENT_PIPE: &str = "/dev/stdin";

/// A server as far as this user can see it.
struct Visible {
    service: Service,
    process: Option<Process>,
    config: String,
    /// `None` if this user may not read the file.
    settings: Option<Settings>,
}

/// An open port of the broker.
struct Listener {
    host: String,
    port: u16,
    protocol: String,
}

/// The way to ask a listener.
struct Client {
    security: Security,
    /// The same settings for the doctor. They are empty if it needs none, or finds them itself.
    lines: Vec<String>,
}

/// Returns the lines of [`Status::describe`] within `limit`. `owners_key` has the settings of a client, and may be empty.
/// Without it, the answer may be [`NEEDS_KEY`].
pub(crate) fn report(limit: Duration, owners_key: Option<&str>) -> Result<Vec<String>, Failure> {
    let deadline = Instant::now() + limit;
    let processes = find_servers()?;
    let zookeeper = Visible::read(ZooKeeper, &processes)?;
    let broker = Visible::read(Kafka, &processes)?;

    let listener = broker.find_open_listener();
    let client = listener.as_ref().and_then(|open| broker.find_client(open, owners_key));
    let has_tls_only = listener.as_ref().is_some_and(|open| open.protocol == "SSL");
    // The broker's page is no substitute for the key, because only the doctor tries the ports and compares the settings.
    if has_tls_only && client.is_none() && owners_key.is_none() {
        return Ok(vec![NEEDS_KEY.into()]);
    }

    // A server that hangs must not use up the time of the others.
    let status = thread::scope(|scope| {
        let zookeeper_state = scope.spawn(|| zookeeper.ask_zookeeper());
        let zookeeper_page = scope.spawn(|| zookeeper.fetch_page(deadline));
        let broker_page = scope.spawn(|| broker.fetch_page(deadline));
        let broker_state =
            scope.spawn(|| Some(broker.ask_broker(listener.as_ref()?, client.as_ref()?)));
        let way_in = listener.as_ref().zip(client.as_ref());
        let doctor = run_doctor([&zookeeper, &broker], way_in, deadline);

        let broker_page = broker_page.join().unwrap_or_default();
        let broker_state = match (broker_state.join().unwrap_or_default(), &broker_page) {
            (Some(state), _) => state,
            _ if listener.is_none() => ServerState::Closed(read_unit_state(Kafka)),
            (None, Some(page)) => page.broker_state(),
            (None, None) => ServerState::NotAsked,
        };
        Status {
            zookeeper: zookeeper_state.join().unwrap_or(ServerState::Silent),
            broker: broker_state,
            doctor,
            has_all_files: zookeeper.settings.is_some() && broker.settings.is_some(),
            lacks_client: listener.is_some() && client.is_none(),
            zookeeper_page: zookeeper_page.join().unwrap_or_default(),
            broker_page,
            unread_paths: [zookeeper.list_unread(), broker.list_unread()]
                .into_iter()
                .flatten()
                .collect(),
        }
    });
    Ok(status.describe())
}

impl Visible {
    fn read(service: Service, all: &[Process]) -> Result<Self, Failure> {
        let process = all.iter().rfind(|process| process.service == service && is_trusted(process));
        let config = find_config(service, process)?;
        let mut settings =
            if is_denied(Path::new(&config)) { None } else { Some(read_settings(&config)?) };
        settings.iter_mut().for_each(Settings::expand_places);
        Ok(Self { service, process: process.cloned(), config, settings })
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.settings.as_ref()?.get(key)
    }

    /// Returns the server's files and folders that this user may not read. A closed folder stands for its files.
    fn list_unread(&self) -> BTreeSet<String> {
        let mut paths = vec![self.config.clone()];
        if let Some(settings) = &self.settings {
            let stores = settings.0.iter().filter(|(key, _)| key.ends_with(".location"));
            paths.extend(stores.map(|(_, path)| path.clone()));
            paths.extend(settings.data_folders(self.service));
        }

        let closed = paths.iter().filter_map(|path| {
            Path::new(path).ancestors().take_while(|above| is_denied(above)).last()
        });
        closed.map(|path| path.display().to_string()).collect()
    }

    fn ask_zookeeper(&self) -> ServerState {
        let id =
            self.value("dataDir").and_then(|folder| read_text(&format!("{folder}/myid")).ok()?);
        let id = id.and_then(|id| id.parse().ok());
        let named = self.settings.as_ref().and_then(|settings| find_local_address(settings, id));
        let (host, port) = named.unwrap_or_else(|| ("127.0.0.1".into(), 2181));

        match block_on(Srvr::query(&host, port, None, ANSWER_TIMEOUT)) {
            Some(Ok(Srvr { mode: Some(mode), .. })) if State::from_mode(&mode).is_serving() => {
                ServerState::Serves(mode)
            }
            Some(Ok(answer)) if answer.is_zookeeper || answer.is_not_serving => {
                ServerState::Waits("no quorum")
            }
            Some(Err(four_letter::Error::Connect(error))) if is_refusal(&error) => {
                ServerState::Closed(read_unit_state(ZooKeeper))
            }
            _ => ServerState::Silent,
        }
    }

    /// Returns the open listener that needs the fewest credentials.
    fn find_open_listener(&self) -> Option<Listener> {
        let list = match &self.settings {
            None => USUAL_LISTENERS.to_owned(),
            Some(settings) => settings.get("listeners").map(str::to_owned).or_else(|| {
                let (host, port) = settings.plain_listener()?;
                Some(format!("PLAINTEXT://{host}:{port}"))
            })?,
        };

        let map = self.value("listener.security.protocol.map");
        let listeners = split_listeners(&list).filter_map(|(name, host, port)| {
            let host = connectable_host(strip_brackets(host));
            let protocol = protocol_of(name, map).to_uppercase();
            Some(Listener { host: host.into(), port: port.trim().parse().ok()?, protocol })
        });
        let mut listeners = Vec::from_iter(listeners);
        listeners
            .sort_by_key(|listener| (listener.protocol != "PLAINTEXT", listener.protocol != "SSL"));

        // A process that hangs may no longer accept connections, but its port does not refuse them.
        listeners.into_iter().find(|listener| {
            !connect(&listener.host, listener.port).is_err_and(|error| is_refusal(&error))
        })
    }

    /// Returns `None` if this user has no credentials for the listener.
    fn find_client(&self, listener: &Listener, owners_key: Option<&str>) -> Option<Client> {
        match listener.protocol.as_str() {
            "PLAINTEXT" => {
                return Some(Client { security: Security::default(), lines: Vec::new() });
            }
            "SSL" => {}
            _ => return None,
        }

        let lines = match owners_key {
            Some(text) => text.lines().map(Into::into).collect(),
            None => list_store_lines(self.settings.as_ref()?),
        };
        let file = Settings::parse("the client's key", lines.join("\n").as_bytes()).ok()?;
        let mut stores = ssl::settings(|key| file.get(key).map(str::to_owned)).ok()?;
        stores.key_store.as_ref()?;

        // The certificate may lack the name localhost.
        stores.checks_names = false;
        let connector = Connector::new("the connection to the broker", stores).ok()?;
        let security = Security { tls: Some(Arc::new(connector)), login: None };
        Some(Client { security, lines })
    }

    fn ask_broker(&self, listener: &Listener, client: &Client) -> ServerState {
        let options = Options { security: client.security.clone(), ..Options::default() };
        let answer = block_on(async {
            let addresses = vec![(listener.host.clone(), listener.port)];
            let cluster = Cluster::new(addresses, options).with_retry_timeout(ANSWER_TIMEOUT);
            tokio::time::timeout(ANSWER_TIMEOUT, cluster.fetch_metadata(Some(&[]))).await.ok()
        });

        match answer.flatten() {
            Some(Ok(metadata)) => self.read_role(&metadata),
            Some(Err(error)) if error.is_final() => ServerState::Refused(error.to_string()),
            _ => ServerState::Silent,
        }
    }

    /// Finds this broker in its own answer: by its id, or else by an address of this machine.
    fn read_role(&self, metadata: &MetadataResponse) -> ServerState {
        let id = self.settings.as_ref().and_then(|settings| settings.broker().id());
        let own = metadata.brokers.iter().find(|broker| match id {
            Some(id) => i64::from(broker.node_id) == id,
            None => UdpSocket::bind((&*broker.host, 0)).is_ok(),
        });

        match own {
            Some(own) => ServerState::of_broker(
                Some(own.node_id.into()),
                own.node_id == metadata.controller_id,
            ),
            // Behind NAT, a broker advertises an address that its machine does not have.
            None if id.is_none() && !metadata.brokers.is_empty() => {
                ServerState::of_broker(None, false)
            }
            None => ServerState::Waits("not registered"),
        }
    }

    /// Returns `None` if the server has no page on loopback, or another program has that port.
    fn fetch_page(&self, deadline: Instant) -> Option<Page> {
        let port = match (self.service, &self.settings) {
            (Kafka, Some(settings)) => settings.get(PAGE_PORT_KEY)?.parse().ok()?,
            (Kafka, None) => PAGE_PORT,
            (ZooKeeper, _) if self.value("admin.enableServer") == Some("false") => return None,
            (ZooKeeper, _) => self.value("admin.serverPort").unwrap_or("8080").parse().ok()?,
        };

        let mut stream = connect("localhost", port).ok()?;
        let time_left = deadline.saturating_duration_since(Instant::now());
        stream.set_read_timeout(Some(time_left.min(PAGE_TIMEOUT))).ok()?;
        stream.write_all(b"GET /status.json HTTP/1.0\r\nHost: localhost\r\n\r\n").ok()?;
        let answer = io::read_to_string(Read::take(stream, MAX_FILE_BYTES)).ok()?;

        let (_, body) = answer.split_once("\r\n\r\n")?;
        let page: Page = serde_json::from_str(body).ok()?;
        (page.service == self.service.pick("ZooKeeper", "Kafka")).then_some(page)
    }
}

fn run_doctor(
    servers @ [_, broker]: [&Visible; 2],
    way_in: Option<(&Listener, &Client)>,
    deadline: Instant,
) -> Option<Vec<Finding>> {
    let readable = servers.iter().filter(|server| server.settings.is_some());
    let configs = Vec::from_iter(readable.map(|server| server.config.as_str()));
    let limit = deadline.saturating_duration_since(Instant::now());
    let Doctor { mut command, is_other_user } =
        Doctor::new(&configs, broker.process.as_ref(), limit);

    if let (None, Some((Listener { host, port, .. }, _))) = (&broker.settings, way_in) {
        command.args(["--bootstrap-server", &format!("{host}:{port}")]);
    }
    let input = match way_in {
        Some((_, client)) if !is_other_user => client.lines.join("\n"),
        _ => String::new(),
    };
    if !input.is_empty() {
        command.args(["--command-config", CLIENT_PIPE]);
    }

    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut doctor = command.spawn().ok()?;
    // A doctor that has ended early gives no findings below.
    let _ = doctor.stdin.take()?.write_all(input.as_bytes());
    let done = doctor.wait_with_output().ok()?;

    // The owner runs a remedy on the machine, where the pipe does not exist.
    let installed = Kafka.tls_file("client.properties");
    let client_file =
        if Path::new(&installed).parent()?.exists() { &installed } else { "admin.properties" };
    parse_findings(
        String::from_utf8_lossy(&done.stdout).replace(CLIENT_PIPE, client_file).as_bytes(),
    )
}

/// Returns the error of the last address if none of the host's addresses takes the connection.
fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut result = Err(ErrorKind::AddrNotAvailable.into());

    // A machine without IPv6 has another error for `::1` than a refusal, so IPv4 is last.
    let mut addresses = Vec::from_iter((host, port).to_socket_addrs()?);
    addresses.sort_by_key(|address| address.is_ipv4());
    for address in addresses {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, ANSWER_TIMEOUT));
    }
    result
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == ErrorKind::ConnectionRefused
}

fn is_denied(path: &Path) -> bool {
    access(path, AccessFlags::R_OK) == Err(Errno::EACCES)
}

/// Returns systemd's word for the unit, such as `inactive` or `failed`.
fn read_unit_state(service: Service) -> String {
    let answer = Command::new("systemctl").args(["is-active", &service.to_string()]).output();
    let word = answer.map(|answer| String::from_utf8_lossy(&answer.stdout).trim().to_owned());
    word.ok().filter(|word| !word.is_empty()).unwrap_or_else(|| "unknown".into())
}
