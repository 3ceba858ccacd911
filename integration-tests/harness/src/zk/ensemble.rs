//! Servers of one ensemble, each ours or one of Apache's, on loopback ports or on hosts of a
//! [`Net`]; any of them can be killed, stopped, paused, cut off, or replaced by the other kind in
//! its own folder.
#![allow(clippy::disallowed_methods, reason = "writes configuration, starts real processes")]

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::cfg::{self, key};
use super::server::{ask, attempt_timeout, java_command, our_command};
use crate::netns::Net;
use crate::peers::{Java, is_full_run};
use crate::proc::{Port, Process, wait_until, with_open_files, with_small_disk};

/// Implementation that runs in a member's folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Ours,
    /// Apache's, of that version
    Java(&'static str),
}

impl Kind {
    /// Returns this kind in a full run, and ours otherwise.
    #[must_use]
    pub fn or_ours(self) -> Self {
        if is_full_run() { self } else { Self::Ours }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ours => f.write_str("ours"),
            Self::Java(version) => write!(f, "Java {version}"),
        }
    }
}

#[derive(Debug)]
struct Member {
    observer: bool,
    host: IpAddr,
    /// for clients, for the leader's learners, for elections
    ports: [u16; 3],
    _held: Vec<Port>,
    process: Option<(Kind, Process)>,
}

/// Members `1..=n`; observers come last.
#[derive(Debug)]
pub struct Ensemble {
    dir: PathBuf,
    members: Vec<Member>,
    lines: Vec<String>,
    /// of one member alone
    own_lines: BTreeMap<usize, Vec<String>>,
    properties: Vec<String>,
    java_options: Vec<String>,
    java: Option<Java>,
    open_files: Option<u32>,
    /// kilobytes of each member's own disk
    small_disks: Option<u32>,
    /// in the environment of one member
    variables: BTreeMap<usize, Vec<(String, PathBuf)>>,
    // After the members: their processes go first.
    net: Option<Net>,
}

impl Ensemble {
    /// Everything on loopback, below `dir`.
    pub fn local(dir: &Path, voters: usize, observers: usize) -> Self {
        Self::at(dir, IpAddr::from(Ipv4Addr::LOCALHOST), voters, observers)
    }

    /// Everything on that address of this machine.
    pub fn at(dir: &Path, host: IpAddr, voters: usize, observers: usize) -> Self {
        let member = |observer| {
            let held: Vec<Port> = (0..3).map(|_| Port::reserve_on(host)).collect();
            Member {
                observer,
                host,
                ports: [held[0].number(), held[1].number(), held[2].number()],
                _held: held,
                process: None,
            }
        };
        Self::with(dir, (0..voters + observers).map(|i| member(i >= voters)), None)
    }

    /// Each member on a loopback address of its own, so that all can have one port. Gives the port.
    pub fn apart(dir: &Path, voters: usize, observers: usize) -> (Self, u16) {
        let mut ensemble = Self::local(dir, voters, observers);
        for (last, member) in (1..).zip(&mut ensemble.members) {
            let host = IpAddr::from(Ipv4Addr::new(127, 0, 0, last));
            let held: Vec<Port> = (0..3).map(|_| Port::reserve_on(host)).collect();
            member.host = host;
            member.ports = [held[0].number(), held[1].number(), held[2].number()];
            member._held = held;
        }
        let hosts: Vec<IpAddr> = ensemble.members.iter().map(|member| member.host).collect();
        let shared = Port::reserve_on_all(&hosts);
        let port = shared[0].number();
        ensemble.members[0]._held.extend(shared);
        (ensemble, port)
    }

    /// Each member on a host of its own. The calling thread moves to their switch.
    pub fn on_hosts(dir: &Path, voters: usize, observers: usize) -> Result<Self, String> {
        let count = u8::try_from(voters + observers).map_err(|e| e.to_string())?;
        let net = Net::new(count)?;
        net.enter();
        let members: Vec<Member> = (1..=count)
            .map(|host| Member {
                observer: usize::from(host) > voters,
                host: net.addr(host),
                ports: [2181, 2888, 3888],
                _held: Vec::new(),
                process: None,
            })
            .collect();
        Ok(Self::with(dir, members, Some(net)))
    }

    fn with(dir: &Path, members: impl IntoIterator<Item = Member>, net: Option<Net>) -> Self {
        Self {
            dir: dir.to_owned(),
            members: members.into_iter().collect(),
            lines: Vec::new(),
            own_lines: BTreeMap::new(),
            properties: Vec::new(),
            java_options: Vec::new(),
            java: None,
            open_files: None,
            small_disks: None,
            variables: BTreeMap::new(),
            net,
        }
    }

    /// Sets the options of Java members.
    #[must_use]
    pub fn java(mut self, java: Java) -> Self {
        self.java = Some(java);
        self
    }

    /// Adds a line to every member's zoo.cfg.
    #[must_use]
    pub fn line(mut self, line: &str) -> Self {
        self.lines.push(line.to_owned());
        self
    }

    /// Adds a line to that member's zoo.cfg from its next start on; it takes the place of one with the
    /// same key, `server.N` included. A key alone only takes that one out.
    pub fn own_line(&mut self, id: usize, line: &str) {
        let lines = self.own_lines.entry(id).or_default();
        lines.retain(|known| key(known) != key(line));
        lines.push(line.to_owned());
    }

    /// Sets a system property for every member.
    #[must_use]
    pub fn property(mut self, name: &str, value: &str) -> Self {
        self.properties.push(format!("-D{name}={value}"));
        self
    }

    /// An option of the Java machine.
    #[must_use]
    pub fn java_option(mut self, option: &str) -> Self {
        self.java_options.push(option.to_owned());
        self
    }

    /// Limits the number of open files of each server.
    #[must_use]
    pub fn open_files(mut self, limit: u32) -> Self {
        self.open_files = Some(limit);
        self
    }

    /// Gives each member a disk of `kb` kilobytes for its log and its snapshots, which is empty at each start. Needs root.
    #[must_use]
    pub fn small_disks(mut self, kb: u32) -> Self {
        self.small_disks = Some(kb);
        self
    }

    /// Sets variables of one member's environment, from its next start on.
    pub fn variables(&mut self, id: usize, variables: &[(&str, &Path)]) {
        let own = |&(name, value): &(&str, &Path)| (name.to_owned(), value.to_owned());
        self.variables.insert(id, variables.iter().map(own).collect());
    }

    pub fn ids(&self) -> impl Iterator<Item = usize> + use<> {
        1..=self.members.len()
    }

    pub fn net(&self) -> Option<&Net> {
        self.net.as_ref()
    }

    fn member(&self, id: usize) -> &Member {
        &self.members[id - 1]
    }

    fn member_mut(&mut self, id: usize) -> &mut Member {
        &mut self.members[id - 1]
    }

    /// Where clients of that member connect.
    pub fn addr(&self, id: usize) -> SocketAddr {
        let member = self.member(id);
        SocketAddr::new(member.host, member.ports[0])
    }

    pub fn addrs(&self) -> Vec<SocketAddr> {
        self.ids().map(|id| self.addr(id)).collect()
    }

    pub fn member_dir(&self, id: usize) -> PathBuf {
        self.dir.join(format!("zk{id}"))
    }

    /// All that the member's servers have printed.
    pub fn log(&self, id: usize) -> String {
        let log = std::fs::read(self.member_dir(id).join("server.log"));
        String::from_utf8_lossy(&log.unwrap_or_default()).into_owned()
    }

    #[track_caller]
    pub fn wait_log(&self, id: usize, text: &str) {
        wait_until(&format!("member {id} to say: {text}"), || self.log(id).contains(text));
    }

    /// Writes the member's zoo.cfg and myid.
    pub fn write(&self, id: usize) -> PathBuf {
        let dir = self.member_dir(id);
        let own = self.member(id);
        // A member that is cut off is detected only by its silence. On one host only a busy machine is silent, and that must
        // cost no leader its role.
        let sync_limit = if self.net.is_some() { 10 } else { 120 };
        let mut lines = vec![
            format!("dataDir={}", dir.join("data").display()),
            format!("clientPort={}", own.ports[0]),
            format!("clientPortAddress={}", own.host),
            "tickTime=500".to_owned(),
            "initLimit=20".to_owned(),
            format!("syncLimit={sync_limit}"),
            "minSessionTimeout=1000".to_owned(),
            "maxSessionTimeout=60000".to_owned(),
            "maxClientCnxns=0".to_owned(),
            "admin.enableServer=false".to_owned(),
            "4lw.commands.whitelist=*".to_owned(),
            "preAllocSize=512".to_owned(),
        ];
        if own.observer {
            lines.push("peerType=observer".to_owned());
        }
        for (i, member) in self.members.iter().enumerate() {
            let [_, quorum, election] = member.ports;
            let role = if member.observer { ":observer" } else { "" };
            let (id, host) = (i + 1, written(member.host));
            lines.push(format!("server.{id}={host}:{quorum}:{election}{role}"));
        }
        let alone = self.own_lines.get(&id).into_iter().flatten();
        let path = cfg::write(&dir, lines, self.lines.iter().chain(alone));
        std::fs::write(dir.join("data/myid"), format!("{id}\n")).expect("myid can be written");
        path
    }

    /// The line by which a member joins: `server.N=host:port:port:role;host:port`.
    pub fn joins_as(&self, id: usize, role: &str) -> String {
        let member = self.member(id);
        let (host, [client, quorum, election]) = (written(member.host), member.ports);
        format!("server.{id}={host}:{quorum}:{election}:{role};{host}:{client}")
    }

    /// Ports for clients, for the leader's learners, for elections.
    pub fn ports(&self, id: usize) -> [u16; 3] {
        self.member(id).ports
    }

    /// From here on clients of that member are looked for at this address.
    pub fn moved(&mut self, id: usize, host: IpAddr, ports: [u16; 3]) {
        let member = self.member_mut(id);
        (member.host, member.ports) = (host, ports);
    }

    /// Sets the `/etc/hosts` of that member's host, for now and for its next starts.
    #[track_caller]
    pub fn names(&self, id: usize, text: &str) {
        let dir = self.member_dir(id);
        std::fs::create_dir_all(&dir).expect("the member's folder can be made");
        std::fs::write(dir.join("hosts"), text).expect("names can be written");
    }

    /// Starts a server in the member's folder and does not wait for it.
    #[track_caller]
    pub fn start(&mut self, id: usize, kind: Kind) {
        self.write(id);
        self.start_again(id, kind);
    }

    /// Starts a server from the configuration as the one before has left it.
    #[track_caller]
    pub fn start_again(&mut self, id: usize, kind: Kind) {
        let config = self.member_dir(id).join("zoo.cfg");
        let dir = self.member_dir(id);
        let mut command = match kind {
            Kind::Ours => our_command(&self.properties),
            Kind::Java(version) => {
                let java = self.java.expect("a Java machine for a Java member");
                java_command(java, version, self.java_options.iter().chain(&self.properties))
            }
        };
        command.arg(config).current_dir(&dir);
        if let Some(limit) = self.open_files {
            command = with_open_files(limit, &command);
        }
        let variables = self.variables.get(&id).into_iter().flatten();
        command.envs(variables.map(|(name, value)| (name, value)));
        if let Some(kb) = self.small_disks {
            command = with_small_disk(&dir.join("data/version-2"), kb, &command);
        }
        if let Some(net) = &self.net {
            let names = dir.join("hosts");
            if names.exists() {
                command = net.with_names(&names, &command);
            }
            command = net.on_host(id as u8, &command);
        }
        let name = format!("member {id} ({kind})");
        let process = Process::spawn(&name, command, &dir.join("server.log"));
        self.member_mut(id).process = Some((kind, process));
    }

    /// Starts all, in the order of their ids, and waits until they serve. Gives the leader.
    #[track_caller]
    pub fn start_all(&mut self, kinds: &[Kind]) -> usize {
        assert_eq!(kinds.len(), self.members.len(), "a kind for each member");
        for (i, &kind) in kinds.iter().enumerate() {
            self.start(i + 1, kind);
        }
        self.wait_serving()
    }

    /// Starts all members so that the voter with the highest id leads: of those that are just a quorum,
    /// with the same history, it is the only one that all can agree on.
    #[track_caller]
    pub fn start_all_led_by_highest(&mut self, kinds: &[Kind]) -> usize {
        assert_eq!(kinds.len(), self.members.len(), "a kind for each member");
        let voters = self.members.iter().filter(|member| !member.observer);
        let voters = voters.count();
        let first = voters - voters / 2..=voters;
        for id in first.clone() {
            self.start(id, kinds[id - 1]);
        }
        assert_eq!(self.wait_serving(), voters);
        for id in self.ids().filter(|id| !first.contains(id)) {
            self.start(id, kinds[id - 1]);
        }
        assert_eq!(self.wait_serving(), voters);
        voters
    }

    /// `kill -9`
    pub fn kill(&mut self, id: usize) {
        if let Some((_, mut process)) = self.member_mut(id).process.take() {
            process.kill();
        }
    }

    /// SIGTERM, as `zkServer.sh stop`, and waits for the end.
    #[track_caller]
    pub fn stop(&mut self, id: usize) {
        if let Some((_, mut process)) = self.member_mut(id).process.take() {
            process.stop();
        }
    }

    /// Returns a member's process, and removes it from the ensemble.
    #[track_caller]
    pub fn take(&mut self, id: usize) -> Process {
        self.member_mut(id).process.take().expect("it runs").1
    }

    pub fn pause(&self, id: usize) {
        self.process(id).signal(Signal::SIGSTOP);
    }

    pub fn unpause(&self, id: usize) {
        self.process(id).signal(Signal::SIGCONT);
    }

    #[track_caller]
    pub fn cut(&self, id: usize, cut: bool) {
        let net = self.net.as_ref().expect("an ensemble on hosts");
        net.cut(id as u8, cut);
    }

    #[track_caller]
    pub fn process(&self, id: usize) -> &Process {
        &self.member(id).process.as_ref().expect("it runs").1
    }

    pub fn kind(&self, id: usize) -> Option<Kind> {
        self.member(id).process.as_ref().map(|&(kind, _)| kind)
    }

    pub fn running(&self) -> Vec<usize> {
        self.ids().filter(|&id| self.kind(id).is_some()).collect()
    }

    /// A four-letter word's answer, empty when none comes. Java's servers never answer what they have accepted too
    /// early, so it is asked again.
    pub fn four_letter(&self, id: usize, word: &str) -> String {
        let ask = |_| ask(self.addr(id), word, Duration::from_secs(2));
        let mut answers = (0..5).map(ask);
        answers.find(|answer| !answer.is_empty()).unwrap_or_default()
    }

    /// `leader`, `follower`, `observer` or `read-only`, when it serves.
    pub fn mode(&self, id: usize) -> Option<String> {
        field(&self.four_letter(id, "srvr"), "Mode: ")
    }

    /// Mode of a member, for a wait that began at `begun`.
    fn mode_since(&self, id: usize, begun: Instant) -> Option<String> {
        field(&ask(self.addr(id), "srvr", attempt_timeout(begun)), "Mode: ")
    }

    /// Waits until the member has the wanted mode. `None` means that it serves no clients.
    #[track_caller]
    pub fn wait_mode(&self, id: usize, wanted: Option<&str>) {
        let begun = Instant::now();
        wait_until(&format!("member {id} to be {wanted:?}"), || {
            match self.mode_since(id, begun) {
                // A short timeout does not prove that the member does not serve.
                None if wanted.is_none() => self.mode(id).is_none(),
                mode => mode.as_deref() == wanted,
            }
        });
    }

    /// zxid of the last transaction that the member has applied
    pub fn zxid(&self, id: usize) -> Option<String> {
        field(&self.four_letter(id, "srvr"), "Zxid: ")
    }

    pub fn leader(&self) -> Option<usize> {
        let leads = |&id: &usize| self.mode(id).as_deref() == Some("leader");
        self.running().into_iter().find(leads)
    }

    /// Waits until every running member serves, one of them as leader. Gives the leader.
    #[track_caller]
    pub fn wait_serving(&mut self) -> usize {
        let mut leader = 0;
        let begun = Instant::now();
        wait_until("the ensemble to serve", || {
            for member in &mut self.members {
                if let Some((_, process)) = &mut member.process {
                    process.assert_running();
                }
            }
            let modes: Vec<(usize, Option<String>)> =
                self.running().into_iter().map(|id| (id, self.mode_since(id, begun))).collect();
            let is = |mode: &Option<String>, what| mode.as_deref() == Some(what);
            let leaders: Vec<usize> =
                modes.iter().filter(|(_, mode)| is(mode, "leader")).map(|&(id, _)| id).collect();
            leader = leaders.first().copied().unwrap_or_default();
            let serving = |mode| is(mode, "leader") || is(mode, "follower") || is(mode, "observer");
            leaders.len() == 1 && modes.iter().all(|(_, mode)| serving(mode))
        });
        leader
    }
}

/// An address as it stands before a colon.
fn written(host: IpAddr) -> String {
    match host {
        IpAddr::V4(host) => host.to_string(),
        IpAddr::V6(host) => format!("[{host}]"),
    }
}

fn field(answer: &str, name: &str) -> Option<String> {
    let line = answer.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().to_owned())
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        for member in &mut self.members {
            member.process = None;
        }
    }
}
