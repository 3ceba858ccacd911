//! Common parts of the tools' command lines: reported mistakes with Java's exit codes, the options that name the
//! cluster, topic patterns. Mirrors CommandLineUtils.

use std::time::Duration;

use broker_common::arguments::asks_for_help;
use broker_common::flags::{Flag, Table, takes_value, usage};
use proto::java::text::trim;
use proto::kafka::Str;
use proto_client::kafka_client::cluster::parse_addresses;
use proto_client::kafka_client::{Cluster, Options as ClientOptions};
use proto_runtime::format::java_regex::JavaRegex;

pub use broker_common::arguments::{Tool, on_standard_error, parse, parse_with_words};

use super::settings::Settings;
use crate::errors::Failure;

/// Rows that most tools have.
pub const BOOTSTRAP_SERVER: Flag =
    takes_value("SERVERS", "Brokers to connect to: host:port, separated by commas");
pub const COMMAND_CONFIG: Flag = takes_value("FILE", "Property file for the connection");
pub const ZOOKEEPER: Flag = takes_value(
    "SERVERS",
    "ZooKeeper servers to connect to, as in Kafka up to 2.8: host:port[/chroot], separated by commas",
);

pub const ZK_TLS_CONFIG_FILE: Flag = takes_value(
    "FILE",
    "Property file with the broker's keys for TLS to ZooKeeper, such as zookeeper.ssl.truststore.location",
);

/// A broker gets 30 s for its work, as from Java's tools. If it hangs, time is left to ask its successor.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);

/// The action of tools without a choice of actions in their [`Table`]: rows that are always needed.
pub const ALWAYS: &[&str] = &["run"];

/// Parser of the tool in Java.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parser {
    JoptSimple,
    /// help is no mistake there, and what belongs to no option is one
    Argparse4j,
}

/// A tool that does one thing: parses the arguments, and gives the exit code. Failures go to standard error.
pub async fn run_tool<T: Table>(
    parser: Parser,
    about: &'static str,
    args: Vec<String>,
    work: impl AsyncFnOnce(T) -> Result<i32, Failure>,
) -> i32 {
    let tool = Tool {
        about,
        alone: (parser == Parser::JoptSimple).then_some(about),
        bad_value: on_standard_error,
    };
    let parsed = match parser {
        Parser::JoptSimple => parse(&tool, args),
        Parser::Argparse4j if args.is_empty() || asks_for_help(&args) => {
            println!("{about}\n{}", usage(&T::flags()));
            return 0;
        }
        Parser::Argparse4j => parse_strictly(&tool, args),
    };

    let options: T = match parsed {
        Ok(options) => options,
        Err(code) => return code,
    };
    if let Some(missing) = options.missing_with(ALWAYS[0]) {
        return on_standard_error(&match parser {
            Parser::JoptSimple => format!("Missing required argument \"[{missing}]\""),
            Parser::Argparse4j => format!("argument --{missing} is required"),
        });
    }

    match work(options).await {
        Ok(code) => code,
        Err(failure) => on_standard_error(&failure.0),
    }
}

fn parse_strictly<T: Table>(tool: &Tool, args: Vec<String>) -> Result<T, i32> {
    let (options, words) = parse_with_words(tool, args)?;
    match words.first() {
        None => Ok(options),
        Some(word) => Err(on_standard_error(&format!("unrecognized arguments: '{word}'"))),
    }
}

/// The items of a list that is typed or built by a loop. Allows blanks around its commas, and a trailing comma.
pub fn split_list(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(trim).filter(|item| !item.is_empty())
}

/// An admin client's brokers and timeouts.
pub struct AdminClient {
    pub addresses: Vec<(String, u16)>,
    pub options: ClientOptions,
    /// how long it looks for a broker that answers
    pub api_timeout: Duration,
}

impl AdminClient {
    /// `servers` and `config` are values of `--bootstrap-server` and `--command-config`. `timeout`: of a flag, or the
    /// tool's default; the file's own count more.
    pub fn new(
        servers: Option<&str>,
        config: Option<&str>,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let mut set = Settings::load(config, "command-config", &[])?;
        set.get("bootstrap.servers");
        let api_timeout = set.flag_or_key_duration("default.api.timeout.ms", None)?;
        let request = set.flag_or_key_duration("request.timeout.ms", None)?;
        let request = request.unwrap_or(REQUEST_TIMEOUT.clamp(timeout / 2, timeout));
        let mut options = ClientOptions {
            client_id: Str::from(set.get("client.id").unwrap_or("adminclient-1")),
            connect_timeout: timeout.min(ClientOptions::default().connect_timeout),
            request_timeout: request.min(api_timeout.unwrap_or(Duration::MAX)),
            ..ClientOptions::default()
        };
        options.security = set.finish()?;
        Ok(Self {
            addresses: parse_addresses(servers.unwrap_or_default())?,
            options,
            api_timeout: api_timeout.unwrap_or(timeout),
        })
    }

    /// Waits for a broker that knows its cluster.
    pub async fn connect(self) -> Result<Cluster, Failure> {
        let cluster =
            Cluster::new(self.addresses, self.options).with_retry_timeout(self.api_timeout);
        cluster.wait_for_broker().await?;
        match cluster.fetch_metadata(Some(&[])).await {
            Ok(_) => Ok(cluster),
            Err(error) => Err(Failure(cluster.explain_failed_call(&error))),
        }
    }
}

/// The cluster of a tool that has no timeout of its own (Java: `default.api.timeout.ms`), with its brokers known.
pub async fn connect(servers: Option<&str>, config: Option<&str>) -> Result<Cluster, Failure> {
    let client = AdminClient::new(servers, config, Duration::from_mins(1))?;
    client.connect().await
}

/// Topics named by `--topic`: a regular expression that has to match the whole name, where a comma
/// stands for "or" (Java: `IncludeList`).
#[derive(Debug)]
pub struct TopicFilter(JavaRegex);

impl TopicFilter {
    pub fn new(pattern: &str) -> Result<Self, Failure> {
        let cleaned = pattern.trim().replace(',', "|").replace(' ', "");
        let cleaned = cleaned.trim_matches(|c| c == '"' || c == '\'');
        JavaRegex::anchored(cleaned)
            .map(Self)
            .map_err(|_| Failure::new(format!("{pattern} is an invalid regex.")))
    }

    pub fn allows(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_may_end_with_a_comma() {
        assert_eq!(split_list("1, 2,,").collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!(split_list("").count(), 0);
    }

    #[test]
    fn an_admin_client_has_the_timeout_of_its_tool() {
        let client = AdminClient::new(Some("a:1"), None, Duration::from_secs(5)).unwrap();
        assert_eq!(client.addresses, [("a".to_owned(), 1)]);
        assert_eq!(client.api_timeout, Duration::from_secs(5));
    }

    #[test]
    fn a_pattern_matches_whole_names() {
        let filter = TopicFilter::new("a.*,b").unwrap();
        assert!(filter.allows("abc") && filter.allows("b"));
        assert!(!filter.allows("bb") && !filter.allows("xa"));
        assert_eq!(TopicFilter::new("(").unwrap_err().0, "( is an invalid regex.");
    }
}
