//! Drives one round of `notify`: runs the doctor, posts with curl, and stores the state.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use proto_runtime::process::files::{self, Access};
use proto_status::findings::notifications::FAILURE_FILE;
use serde::de::DeserializeOwned;

use super::doctor::{Doctor, parse_findings};
use super::{Host, STATE, read_file};
use crate::Failure;
use crate::notify::request::Webhook;
use crate::notify::{NotifierConfig, Observation, Round, Watch};
use crate::plan::list_member_hosts;

/// A folder in memory, so a round does not wear the card, and works when the card has become read-only.
const RUNTIME: &str = "/run/zookeeper-kafka-notify";
const DOCTOR_TIMEOUT: Duration = Duration::from_mins(2);
const STATUSES_OF_BAD_TEXT: [&str; 4] = ["400", "403", "413", "422"];
const POST_TIMEOUT_S: &str = "20";

fn read_json<T: DeserializeOwned>(path: &str) -> Option<T> {
    serde_json::from_slice(&read_file(path).ok()??).ok()
}

fn write_private(path: &str, content: &[u8]) -> Result<(), Failure> {
    let path = Path::new(path);
    Ok(files::replace(path, &files::unfinished_path(path), content, Access::Owner)?)
}

/// Returns `None` also for a damaged file, which the next plan then replaces.
pub(super) fn read_config() -> Option<NotifierConfig> {
    read_json(&format!("{STATE}/notify.json"))
}

pub(crate) fn run_round() -> Result<(), Failure> {
    let config = read_config().ok_or(Failure::NoAddress)?;
    let recent = format!("{RUNTIME}/alerts.json");
    let posted = format!("{STATE}/notify.posted");

    // The loss of the state only repeats a message.
    let mut watch: Watch = read_json(&recent).or_else(|| read_json(&posted)).unwrap_or_default();
    let host = Host::read().ok();
    watch.observe(&Round {
        findings: host.as_ref().and_then(Host::run_doctor),
        host_name: proto_runtime::net::names::host_name(),
        members: host.as_ref().map(|host| list_member_hosts(&host.zookeeper.server.settings)),
        is_speaker: host.is_none_or(|host| host.is_speaker(&config)),
    });
    write_private(&recent, &serde_json::to_vec(&watch)?)?;

    let Some(message) = watch.compose(&config.machine) else { return Ok(()) };
    if let Err(failure) = post_news(&config, &message) {
        if matches!(failure, Failure::NotPosted(_)) {
            watch.mark_unreachable(&config.machine);
            write_private(&recent, &serde_json::to_vec(&watch)?)?;
        }
        fs::write(FAILURE_FILE, failure.to_string())?;
        return Err(failure);
    }

    let _ = fs::remove_file(FAILURE_FILE);
    watch.mark_posted();
    write_private(&recent, &serde_json::to_vec(&watch)?)?;
    write_private(&posted, &serde_json::to_vec(&watch.keep_posted())?)
}

/// A text that the server refuses would block all later news, so a shorter one takes its place.
fn post_news(config: &NotifierConfig, message: &str) -> Result<(), Failure> {
    let advice =
        format!("For the state of the cluster, run on {}: sudo kafka-doctor.sh", config.machine);
    let first_line = message.lines().next().unwrap_or_default();
    for text in [message, &format!("{first_line}\n{advice}")] {
        match post(config, text) {
            Err(Failure::Refused(status)) if STATUSES_OF_BAD_TEXT.contains(&status.as_str()) => {}
            result => return result,
        }
    }
    post(config, &advice)
}

pub(crate) fn send_test_message(config: &NotifierConfig) -> Result<(), Failure> {
    let machine = &config.machine;
    post(
        config,
        &format!(
            "This is a test from {machine}. Faults of its ZooKeeper and Kafka cluster will be reported here."
        ),
    )
}

fn post(config: &NotifierConfig, text: &str) -> Result<(), Failure> {
    let webhook = Webhook::parse(&config.address).ok_or(Failure::NoAddress)?;
    let mut command = Command::new("curl");
    command.args(["--disable", "--silent", "--globoff", "--max-time", POST_TIMEOUT_S]);
    command.args(["--output", "/dev/null", "--write-out", "%{http_code}", "--config", "-"]);

    // The messages of curl may have parts of the address.
    let mut curl =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    if let Some(mut input) = curl.stdin.take() {
        input.write_all(webhook.format_request(text).as_bytes())?;
    }
    let done = curl.wait_with_output()?;

    let status = String::from_utf8_lossy(&done.stdout);
    Err(Failure::NotPosted(match done.status.code() {
        _ if status.starts_with('2') => return Ok(()),
        Some(0) => return Err(Failure::Refused(status.into_owned())),
        Some(6) => "the server's name has no address".into(),
        Some(7 | 28) => "the server does not answer".into(),
        Some(60) => "the server's certificate is not trusted".into(),
        _ => format!("curl has ended with {}", done.status),
    }))
}

impl Host {
    fn is_speaker(&self, config: &NotifierConfig) -> bool {
        let brokers = self.read_cluster(false).unwrap_or_default().brokers;
        config.is_speaker(self.kafka.server.stored_id, &BTreeSet::from_iter(brokers.into_keys()))
    }

    fn run_doctor(&self) -> Option<Vec<Observation>> {
        let configs =
            [&self.zookeeper, &self.kafka].map(|found| found.server.layout.config.as_str());
        let Doctor { mut command, is_other_user } =
            Doctor::new(&configs, self.kafka.process.as_ref(), DOCTOR_TIMEOUT);

        let client_lines = self.client_lines();
        if !is_other_user && !client_lines.is_empty() {
            let path = format!("{RUNTIME}/client.properties");
            write_private(&path, client_lines.join("\n").as_bytes()).ok()?;
            command.args(["--command-config", &path]);
        }

        let done = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output().ok()?;
        parse_findings(&done.stdout)
    }
}
