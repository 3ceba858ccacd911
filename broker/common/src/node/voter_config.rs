//! Derives the configuration of a node's ZooKeeper server from the node's file. Each start writes it again.
//!
//! `zk-server/service/src/config/voter.rs` lists the keys of the file with the secrets.

use std::fmt::{Display, Write as _};
use std::path::Path;

use proto::java::properties::{Properties, escape_value};
use proto::zk::client::Login;

use super::storage::FormattedNode;
use super::{FileError, quorum_dir, read_if_exists};
use crate::config::node::Node;
use crate::config::quorum_security::{Admitted, PortSecurity, QuorumSecurity};
use crate::config::{ConfigError, KafkaConfig, SecurityError};

pub const CONFIG_FILE: &str = "zoo.cfg";
const SECURITY_FILE: &str = "security.properties";
const HEADER: &str = "# Each start of the node writes this file again.\n";
/// The user of a node that logs in at its own voter with a secret.
const OWN_USER: &str = "node";

/// The lines that do not depend on the node. The log grows in steps of 1 MB, because a lab's disk may be small or in memory.
const FIXED_LINES: &str = "initLimit=80\n\
    minSessionTimeout=1000\n\
    maxSessionTimeout=600000\n\
    maxClientCnxns=1000\n\
    preAllocSize=1024\n\
    autopurge.snapRetainCount=3\n\
    autopurge.purgeInterval=24\n\
    admin.enableServer=false\n";

const TICK_MS: i32 = 500;
/// The ticks of silence after which voters part, unless the node's file asks for another time.
const SYNC_TICKS: i32 = 20;

/// Four-letter words need no login. These show only whether the server serves, and a few counters.
const PUBLIC_WORDS: &str = "srvr,ruok,isro";
/// Further words for a port whose peers may read all data anyway. None changes anything.
const READING_WORDS: &str = "conf,cons,dirs,mntr,stat";

/// A file in the quorum's folder.
#[derive(Debug)]
pub struct VoterFile {
    pub name: &'static str,
    pub text: String,
}

/// Refuses a quorum that this version cannot protect as the file asks. A format and a start call this before they change anything.
pub fn check(config: &KafkaConfig, node: &Node) -> Result<(), ConfigError> {
    QuorumSecurity::new(config, node).check_keys()
}

/// Checks what [`check`] does, and also the key stores and the users. A start calls this before it changes anything.
pub fn check_with_files(config: &KafkaConfig, node: &Node) -> Result<(), SecurityError> {
    let security = QuorumSecurity::new(config, node);
    security.check_keys()?;
    security.connector()?;
    security.login()?;
    if node.controller.is_some() {
        security.read_port()?;
    }
    Ok(())
}

/// Returns the files of a node with the role controller. `folder` is the absolute path of the quorum's folder. `new_secret` is
/// random, and is used if the node needs a secret and has none.
pub fn files(
    formatted: &FormattedNode,
    folder: &Path,
    new_secret: String,
) -> Result<Vec<VoterFile>, SecurityError> {
    let node = &formatted.node;
    let Some(listener) = &node.controller else { return Ok(Vec::new()) };
    let mut security = QuorumSecurity::new(&formatted.config, node).read_port()?;
    if let Admitted::ThisNode = security.admitted {
        // An unreadable file is reported when it is written.
        let former = read_own_login(node).ok().flatten().filter(|login| login.user == OWN_USER);
        let own = former.unwrap_or(Login { user: OWN_USER.to_owned(), password: new_secret });
        let passwords = [(own.user.clone(), own.password.clone())].into();
        security.admitted = Admitted::Logins { passwords, own };
    }

    let mut text = HEADER.to_owned();
    add_line(&mut text, "voter.clusterId", &formatted.cluster_id);
    add_line(&mut text, "voter.securityFile", folder.join(SECURITY_FILE).display());
    add_line(&mut text, "dataDir", folder.display());
    add_line(&mut text, "clientPort", listener.port);
    if !listener.host.is_empty() {
        add_line(&mut text, "clientPortAddress", &listener.host);
    }
    for voter in &node.voters {
        // A voter has no port for elections.
        add_line(&mut text, &format!("server.{}", voter.id), format!("{}:0", voter.address));
    }

    let words = match security.admitted {
        Admitted::Logins { .. } | Admitted::ThisNode => PUBLIC_WORDS.to_owned(),
        Admitted::All | Admitted::Certificates(_) => format!("{PUBLIC_WORDS},{READING_WORDS}"),
    };
    add_line(&mut text, "4lw.commands.whitelist", words);
    add_timeouts(&mut text, formatted.config.voter_silence_ms());
    text.push_str(FIXED_LINES);

    Ok(vec![
        VoterFile { name: "myid", text: format!("{}\n", node.id) },
        VoterFile { name: SECURITY_FILE, text: format_security(&security) },
        VoterFile { name: CONFIG_FILE, text },
    ])
}

fn add_timeouts(text: &mut String, silence_ms: Option<i32>) {
    let ticks = silence_ms.map_or(SYNC_TICKS, |ms| ms / TICK_MS);
    add_line(text, "tickTime", TICK_MS);
    add_line(text, "syncLimit", ticks.max(SYNC_TICKS));

    // A shorter `syncLimit` would also part from a voter whose disk is slow.
    if let Some(ms) = silence_ms.filter(|ms| *ms < SYNC_TICKS * TICK_MS) {
        add_line(text, "failureDetectionMs", ms);
    }
}

fn format_security(security: &PortSecurity) -> String {
    let mut text = HEADER.to_owned();
    for (key, value) in &security.tls {
        add_line(&mut text, key, value);
    }

    match &security.admitted {
        Admitted::All | Admitted::ThisNode => {}
        Admitted::Certificates(None) => add_line(&mut text, "certificate.users", "any"),
        Admitted::Certificates(Some(users)) => {
            add_line(&mut text, "certificate.users", "listed");
            for (n, user) in users.iter().enumerate() {
                add_line(&mut text, &format!("certificate.user.{n}"), user);
            }
        }
        Admitted::Logins { passwords, own } => {
            for (n, (user, password)) in passwords.iter().enumerate() {
                add_line(&mut text, &format!("sasl.user.{n}"), user);
                add_line(&mut text, &format!("sasl.password.{n}"), password);
            }
            add_line(&mut text, "login.user", &own.user);
            add_line(&mut text, "login.password", &own.password);
        }
    }
    text
}

fn add_line(text: &mut String, key: &str, value: impl Display) {
    let value = escape_value(&value.to_string());
    // A reader skips blanks before a value.
    let escape = if value.starts_with(' ') { "\\" } else { "" };
    let _ = writeln!(text, "{key}={escape}{value}");
}

/// Reads the login that the node's last start has given to its voter. `None` before the first start.
pub fn read_own_login(node: &Node) -> Result<Option<Login>, FileError> {
    let bytes = read_if_exists(&quorum_dir(node).join(SECURITY_FILE))?.unwrap_or_default();
    let file = Properties::parse(SECURITY_FILE, &bytes).unwrap_or_default();
    let login = file.value("login.user").zip(file.value("login.password"));
    Ok(login.map(|(user, password)| Login { user: user.to_owned(), password: password.to_owned() }))
}

/// Reads the port that the node's last start has given to its voter. `None` before the first start.
pub fn read_former_port(node: &Node) -> Result<Option<u16>, FileError> {
    let bytes = read_if_exists(&quorum_dir(node).join(CONFIG_FILE))?.unwrap_or_default();
    let file = Properties::parse(CONFIG_FILE, &bytes).unwrap_or_default();
    Ok(file.value("clientPort").and_then(|port| port.parse().ok()))
}
