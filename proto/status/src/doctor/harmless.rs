//! The parts of facts and logs that are known to be harmless. The bundle has nothing else: a secret can be anywhere in a
//! file that an operator has edited, and in a log that another program has written.

use std::collections::BTreeSet;

use proto::kafka::{ApiKey, ErrorCode};
use proto_security::secrets::{is_secret, mentions_secret, shown_value};
use serde_json::Value;

use super::KafkaSupport;
use super::facts::{
    ConfigFile, Facts, Kafka, Kind, MAX_BUFFER_OPTION, Machine, Unanswered, ZOOKEEPER_MIN_FREE,
};

const LEFT_OUT: &str = "[left out]";

/// Keys of `zoo.cfg` that checks read, or that a bug report needs. The server's table is not part of this crate.
const ZOOKEEPER_KEYS: &str = "4lw.commands.whitelist admin.enableServer admin.forceHttps admin.needClientAuth \
    admin.restore.enabled admin.serverAddress admin.serverPort admin.snapshot.enabled audit.enable autopurge.purgeInterval \
    autopurge.snapRetainCount client.portUnification clientPort clientPortAddress cnxTimeout dataDir dataLogDir \
    dynamicConfigFile electionAlg enforce.auth.enabled enforce.auth.schemes fips-mode forceSync globalOutstandingLimit \
    initLimit jute.maxbuffer kafka.protectedRoots leaderServes \
    localSessionsEnabled localSessionsUpgradingEnabled maxClientCnxns maxCnxns maxSessionTimeout metricsProvider.className \
    metricsProvider.httpHost metricsProvider.httpPort \
    minSessionTimeout multiAddress.enabled observerMasterPort oraclePath peerType portUnification \
    preAllocSize quorum.auth.enableSasl quorum.auth.learnerRequireSasl quorum.auth.serverRequireSasl quorumListenOnAllIPs \
    readonlymode.enabled reconfigEnabled secureClientPort secureClientPortAddress serverCnxnFactory \
    sessionRequireClientSASLAuth skipACL snapCount snapshot.trust.empty sslQuorum standaloneEnabled syncEnabled syncLimit \
    tickTime version";
/// Keys of `zoo.cfg` behind `ssl.` and `ssl.quorum.`.
const ZOOKEEPER_TLS_KEYS: &str = "allowReverseDnsLookup allowWeakCertificates clientAuth clientHostnameVerification \
    client.keyStore.location crl crl.location enabledProtocols hostnameVerification server.trustStore.location \
    keyStore.location keyStore.password keyStore.type trustStore.location trustStore.password trustStore.type";
/// Keys of `zoo.cfg` that end with a number.
const ZOOKEEPER_FAMILIES: [&str; 4] = ["server", "group", "weight", "authProvider"];

/// Names in log lines that are not ordinary words.
const LOG_NAMES: [&str; 4] = ["KafkaServer", "ZooKeeper", "ZooKeeper's", "ACLs"];
/// Letters of the longest ordinary word, and of the longest abbreviation.
const MAX_WORD_LETTERS: usize = 16;
const MAX_CAPITALS: usize = 5;

/// Whether a file of this kind has such a key. Any other line may be a part of a secret.
pub(super) fn is_known_key(kind: Kind, key: &str, kafka: Option<&dyn KafkaSupport>) -> bool {
    let is_among = |keys: &str, key: &str| keys.split(' ').any(|known| known == key);
    match kind {
        Kind::MyId => key == "myid",
        Kind::Broker => kafka.is_some_and(|kafka| kafka.is_known_key(key)),
        Kind::ZooKeeper => {
            let of_tls = key.strip_prefix("ssl.quorum.").or(key.strip_prefix("ssl."));
            let is_numbered = key.split_once('.').is_some_and(|(family, number)| {
                ZOOKEEPER_FAMILIES.contains(&family) && number.parse::<i64>().is_ok()
            });
            is_among(ZOOKEEPER_KEYS, key)
                || [MAX_BUFFER_OPTION, ZOOKEEPER_MIN_FREE].contains(&key)
                || of_tls.is_some_and(|key| is_among(ZOOKEEPER_TLS_KEYS, key))
                || is_numbered
        }
    }
}

/// Whether a text is a number, a name, a path, or a list of these. Comments and joined lines have blanks or `=`.
fn is_plain(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-/:,;|*[]".contains(c);
    text.chars().all(is_allowed) && shown_value("", text) == text
}

/// Replaces each text that is not plain, and collects the others.
fn keep_plain(value: &mut Value, kept: &mut BTreeSet<String>) {
    match value {
        Value::String(text) if is_plain(text) => {
            let names = text.split([',', ';', '|', ':']);
            kept.extend(names.map(|name| name.trim_start_matches("//").to_owned()));
        }
        Value::String(text) => LEFT_OUT.clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(|item| keep_plain(item, kept)),
        Value::Object(fields) => {
            fields.retain(|name, _| is_plain(name));
            fields.values_mut().for_each(|item| keep_plain(item, kept));
        }
        _ => {}
    }
}

/// Keeps only the keys that this doctor knows. That of another machine may know more, such as Kafka's.
fn keep_known_entries(file: &mut ConfigFile, kafka: Option<&dyn KafkaSupport>) {
    let kind = file.kind;
    file.entries.retain(|(key, ..)| is_known_key(kind, key, kafka));
    for (key, value, _) in &mut file.entries {
        *value = shown_value(key, value.trim()).replace(", ", ",");
    }
}

/// Facts without secrets, and the names in them.
pub(super) struct Harmless {
    pub(super) facts: Facts,
    /// hosts, folders, topics and keys
    names: BTreeSet<String>,
}

impl Harmless {
    pub(super) fn new(facts: &Facts, kafka: Option<&dyn KafkaSupport>) -> serde_json::Result<Self> {
        let mut machines = facts.machines.clone();
        let files = machines.iter_mut().flat_map(|machine| &mut machine.files);
        files.for_each(|file| keep_known_entries(file, kafka));

        // The name is a part of `sasl.jaas.config`, whose value is hidden.
        let users = machines.iter_mut().flat_map(|machine| &mut machine.missing_user);
        users.for_each(|user| LEFT_OUT.clone_into(&mut user.name));

        // as JSON, so that the rule also holds for a field that is added later
        let mut machines = serde_json::to_value(machines)?;
        let mut names = BTreeSet::new();
        keep_plain(&mut machines, &mut names);

        let mut machines: Vec<Machine> = serde_json::from_value(machines)?;
        for (shown, machine) in machines.iter_mut().zip(&facts.machines) {
            if is_plain(&machine.version.replace([' ', '(', ')', '+'], "")) {
                shown.version.clone_from(&machine.version);
            }
        }

        let keys = kafka.into_iter().flat_map(|kafka| kafka.keys());
        names.extend(keys.filter(|key| !is_secret(key)).map(str::to_owned));
        let topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
        names.extend(topics.map(|topic| topic.name.clone()));
        names.extend(LOG_NAMES.map(str::to_owned));
        names.extend(ApiKey::ALL.iter().map(|key| key.name().to_owned()));

        let codes = ErrorCode::ALL.iter().filter_map(|code| code.name());
        names.extend(codes.map(str::to_owned));

        // The reason may quote the file of --command-config.
        let kafka = facts.kafka.clone().map(|answer| {
            // Subjects may be the names of people.
            let answer = answer.map(|kafka| Kafka { ending_clients: Vec::new(), ..kafka });
            answer.map_err(|why| match why {
                Unanswered::NoKeys(_) => Unanswered::NoKeys(LEFT_OUT.to_owned()),
                Unanswered::Refused(_) => Unanswered::Refused(LEFT_OUT.to_owned()),
                Unanswered::Certificate(_) => Unanswered::Certificate(LEFT_OUT.to_owned()),
                Unanswered::Open(_) => Unanswered::Open(LEFT_OUT.to_owned()),
                Unanswered::Silent(_) => Unanswered::Silent(LEFT_OUT.to_owned()),
            })
        });
        let facts = Facts { machines, kafka, command_config: None, ..*facts };
        Ok(Self { facts, names })
    }

    /// Returns the harmless part of a line in the layout of a server's log. Other lines have none.
    pub(super) fn log_line(&self, line: &str) -> Option<String> {
        let (head, message, logger) = split_log_line(line)?;
        let mut shown = head.to_owned();
        if mentions_secret(message) {
            shown.push_str(LEFT_OUT);
            return Some(format!("{}{logger}", shown.trim_end()));
        }

        let mut is_whole = false;
        let mut previous = "";
        for word in message.split(' ') {
            let value = word.split_once('=');
            let is_harmless = match value {
                Some((name, value)) => self.is_harmless(name) && is_number(trim_marks(value)),
                None => self.is_harmless(word),
            };
            shown.push_str(if is_harmless { word } else { "*" });
            shown.push(' ');

            // A value may have blanks. The text behind the number of a line quotes a file.
            is_whole = previous != "line" && (value.is_none() || is_harmless) && word != "=";
            if !is_whole {
                break;
            }
            previous = word;
        }

        if !is_whole {
            shown.push_str(LEFT_OUT);
        }
        Some(format!("{}{logger}", shown.trim_end()))
    }

    fn is_harmless(&self, word: &str) -> bool {
        // Text in quotes is a client's or a file's.
        let word = trim_marks(word);
        let is_lower = |text: &str| text.bytes().all(|b| b.is_ascii_lowercase());
        let is_ordinary = word.len() <= MAX_WORD_LETTERS
            && is_lower(word.strip_prefix(|c: char| c.is_ascii_uppercase()).unwrap_or(word));
        let is_abbreviation =
            word.len() <= MAX_CAPITALS && word.bytes().all(|b| b.is_ascii_uppercase());

        // a partition, or a host with its port
        let name = word.rsplit_once(['-', ':']).filter(|(_, end)| is_number(end));
        is_ordinary
            || is_abbreviation
            || is_number(word)
            || self.names.contains(word)
            || name.is_some_and(|(name, _)| self.names.contains(name))
    }
}

fn trim_marks(word: &str) -> &str {
    word.trim_matches(['(', ')', '[', ']', ',', '.', ':', ';'])
}

/// Whether a word is a decimal number, a session id, a zxid, or an address of IPv4.
fn is_number(word: &str) -> bool {
    match word.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).is_ok(),
        None => !word.is_empty() && word.chars().all(|c| c.is_ascii_digit() || ".:-/".contains(c)),
    }
}

/// Splits a line of Kafka's or ZooKeeper's layout into time and level, message, and Kafka's logger.
fn split_log_line(line: &str) -> Option<(&str, &str, &str)> {
    const TIME: &str = "0000-00-00 00:00:00,000";
    const LEVELS: [&str; 5] = ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

    let timed = line.strip_prefix('[').unwrap_or(line);
    let time = timed.get(..TIME.len())?.replace(|c: char| c.is_ascii_digit(), "0");
    if time != TIME {
        return None;
    }

    let rest = timed.get(TIME.len()..)?;
    let (message, logger) = match rest.strip_prefix("] ") {
        Some(rest) => {
            let (level, rest) = rest.split_once(' ')?;
            if !LEVELS.contains(&level) {
                return None;
            }
            let logger = rest.rfind(" (")?;
            let (message, logger) = rest.split_at(logger);
            let name = logger.strip_prefix(" (")?.strip_suffix(')')?;
            (is_plain(name) && name.contains(['.', ':'])).then_some((message, logger))?
        }
        None => {
            let (_, rest) = rest.strip_prefix(" [myid:")?.split_once("] - ")?;
            (rest.split_once("] - ")?.1, "")
        }
    };
    let head = &line[..line.len() - message.len() - logger.len()];
    Some((head, message, logger))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_keep_only_harmless_words() {
        let harmless = Harmless::new(&Facts::default(), None).unwrap();
        for (message, kept) in [
            ("[KafkaServer id=1] started", "[KafkaServer id=1] started"),
            ("login of \"plum\" from /10.0.0.1:5 as Plum7", "login of * from /10.0.0.1:5 as *"),
            ("options: -Da=plum tree", "options: * [left out]"),
            ("a.cfg, line 3: plum is unknown", "* line 3: [left out]"),
            ("the password is plum", "[left out]"),
        ] {
            for layout in [
                "[2026-11-21 13:08:14,681] INFO @@ (kafka.Kafka)",
                "2026-11-21 13:08:14,681 [myid:1] - INFO  [main:QuorumPeer@7] - @@",
            ] {
                let shown = harmless.log_line(&layout.replace("@@", message));
                assert_eq!(shown, Some(layout.replace("@@", kept)));
            }
        }
        for line in ["plum", "\tssl.key = plum", "[2026-11-21 13:08:14,681] plum"] {
            assert_eq!(harmless.log_line(line), None);
        }
    }
}
