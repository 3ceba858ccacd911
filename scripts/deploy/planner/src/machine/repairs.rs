//! Asks the machine's broker for its repairs as another broker does: on their listener, and with their key and login.

use std::collections::BTreeSet;
use std::error::Error;
use std::ffi::CString;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use broker_common::config::{KafkaConfig, Settings};
use broker_common::extensions::Extension;
use nix::unistd::{User, getegid, geteuid, getgroups, initgroups, setegid, seteuid, setgroups};
use proto::host_port::strip_brackets;
use proto::java::properties::Properties;
use proto::kafka::ErrorCode;
use proto::kafka::listener::split_listener;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResponse;
use proto_client::kafka_client::admin::WithLogs;
use proto_client::kafka_client::{Connection, Options};
use proto_status::findings::damage::{DirStatus, Question};

use super::zookeeper::block_on;
use super::{Host, output, read_file};
use crate::facts::Runs;
use crate::health::{Cluster, Repairs};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

impl Host {
    pub(super) fn ask_repairs(&self, cluster: Option<&Cluster>) -> Repairs {
        let server = &self.kafka.server;
        if matches!(server.runs, None | Some(Runs::Apache)) {
            return Repairs::Impossible;
        }

        let id = server.settings.broker().id().or(server.stored_id);
        let Some(addresses) = cluster.zip(id).and_then(|(cluster, id)| cluster.brokers.get(&id))
        else {
            return Repairs::Silent("it is not registered".into());
        };

        // A user who can rewrite the configuration must not have root send any file as a password.
        let answer = run_as(&server.layout.user, || ask_broker(&server.layout.config, addresses));
        answer.unwrap_or_else(|error| Repairs::Refused(error.to_string()))
    }
}

/// Runs `work` with a user's access to files.
fn run_as<T>(
    name: &str,
    work: impl FnOnce() -> Result<T, Box<dyn Error>>,
) -> Result<T, Box<dyn Error>> {
    let user = User::from_name(name)?.ok_or_else(|| format!("there is no user {name}"))?;
    let name = CString::new(name)?;
    let (own_user, own_group, own_groups) = (geteuid(), getegid(), getgroups()?);

    let changed = initgroups(&name, user.gid)
        .and_then(|()| setegid(user.gid))
        .and_then(|()| seteuid(user.uid));
    let result = changed.map_err(Into::into).and_then(|()| work());

    seteuid(own_user)?;
    setegid(own_group)?;
    setgroups(&own_groups)?;
    result
}

/// Fails for a reason that a later question would have too. `addresses` are those that the broker has registered.
fn ask_broker(file: &str, addresses: &[String]) -> Result<Repairs, Box<dyn Error>> {
    let properties = Properties::parse(file, &read_file(file)?.unwrap_or_default())?;
    let config = KafkaConfig::new(Settings::new(properties, &[])?.expand_variables()?)?;
    let name = &config.inter_broker_listener;

    let mut registered = addresses.iter().filter_map(|address| split_listener(address));
    let (_, host, port) = registered
        .find(|(listener, ..)| listener.eq_ignore_ascii_case(name))
        .ok_or_else(|| format!("it has not registered the listener {name} of {file}"))?;
    let port = port.parse()?;

    // Debian gives a machine's own name a loopback address, which a listener with one address does not have.
    let bound = config.listeners.iter().find(|listener| listener.name == *name);
    let of_file = bound.and_then(|bound| {
        let ip = bound.host.parse::<IpAddr>().ok().filter(|ip| !ip.is_unspecified())?;
        Some([bound.port, port].map(|port| Some(SocketAddr::new(ip, port))))
    });

    // The file may have been edited since the broker's start. So the registered host and the machine's addresses get a try too.
    let listed = output("hostname", &["-I"]).unwrap_or_default();
    let of_machine = listed.split_whitespace().filter_map(|ip| ip.parse().ok());
    let mut candidates: Vec<_> = of_file.into_iter().flatten().chain([None]).collect();
    candidates.extend(of_machine.map(|ip| Some(SocketAddr::new(ip, port))));
    let mut seen = BTreeSet::new();
    candidates.retain(|address| seen.insert(*address));

    let mut first_reason = None;
    for address in candidates {
        match ask_at(&config, strip_brackets(host), port, address)? {
            Repairs::Silent(reason) => first_reason = first_reason.or(Some(reason)),
            answer => return Ok(answer),
        }
    }
    Ok(Repairs::Silent(first_reason.unwrap_or_default()))
}

/// Asks the broker with this registered host and port. `address` is dialled in their place.
fn ask_at(
    config: &KafkaConfig,
    host: &str,
    port: u16,
    address: Option<SocketAddr>,
) -> Result<Repairs, Box<dyn Error>> {
    let answer = block_on(async {
        let options = Options {
            security: config.read_peer_security()?,
            address,
            connect_timeout: ANSWER_TIMEOUT,
            request_timeout: ANSWER_TIMEOUT,
            ..Options::default()
        };
        let question = Extension::Scrub.to_tags(&[Question::default().to_json()]);
        let call = async {
            let broker = Connection::connect(host, port, options).await?;
            broker.describe_log_dirs(WithLogs::None, question).await
        };

        match call.await {
            Ok(response) => Ok(read_answer(&response)),
            Err(error) if error.is_final() => Err(error.into()),
            Err(error) => Ok(Repairs::Silent(error.to_string())),
        }
    });
    answer.unwrap_or_else(|| Ok(Repairs::Silent("the question could not be sent".into())))
}

fn read_answer(response: &DescribeLogDirsResponse) -> Repairs {
    match response.error_code {
        ErrorCode::NONE if !response.results.is_empty() => {}
        // An early version of the answer has no error code, and refuses with an empty list.
        ErrorCode::NONE | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            return Repairs::Refused("the brokers' user may not describe the cluster".into());
        }
        code => return Repairs::Silent(format!("it answers with the error {code:?}")),
    }

    // A directory that has failed has no status, and neither has one of a release without repairs.
    let texts = response.results.iter().filter_map(|dir| Extension::Scrub.read(&dir.unknown_tags));
    match texts.map(DirStatus::from_json).collect() {
        Some(dirs) => Repairs::Answered(dirs),
        None => Repairs::Refused("its answer has an unknown form".into()),
    }
}
