//! Asks the servers of this machine. Events come from their files. `zk-server` searches its transaction log, and a running
//! broker adds its present state at `metrics.http.port`.
#![allow(clippy::disallowed_methods, reason = "starts zk-server")]

use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper_util::rt::TokioIo;
use proto::host_port::{is_wildcard, strip_brackets};
use tokio::net::TcpStream;

use super::Asked;
use crate::history::{self, Answer, Question};
use crate::tool::config_file::DEFAULT_LOG_DIR;
use crate::tool::installation::config_paths;
use crate::tool::{ConfigFile, Error, Kind};

const BROKER_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ANSWER_BYTES: usize = 8 << 20;

/// Returns a result for each server that records such events; at least one.
pub(super) async fn query_servers(
    configs: &[String],
    question: &Question,
    count: usize,
) -> Vec<Asked> {
    let paths = config_paths(configs, &[Kind::ZooKeeper, Kind::Broker]);
    let wanted = match question {
        Question::Recent => None,
        Question::Session(_) | Question::Znode(_) | Question::Leader => Some(Kind::ZooKeeper),
        Question::Controller | Question::Topic(..) | Question::Group(_) => Some(Kind::Broker),
    };

    let mut asked = Vec::new();
    let mut has_node = false;
    for path in &paths {
        let file = match ConfigFile::read_as_running(path) {
            Ok(file) => file,
            Err(error) => {
                asked.push(Err(error));
                continue;
            }
        };

        has_node |= file.is_node();
        for (kind, folders) in list_servers(&file) {
            let has_run =
                folders.iter().any(|folder| Path::new(folder).try_exists().unwrap_or(true));
            match kind {
                _ if wanted.is_some_and(|wanted| wanted != kind) => {}
                // An installation has the files of both services, also where only one runs.
                _ if !has_run && configs.is_empty() && wanted.is_none() => {}
                _ if !has_run => asked
                    .push(Err(Error::NoData { file: path.clone(), folders: folders.join(",") })),
                Kind::Broker => asked.push(ask_broker(&file, &folders, question, count).await),
                _ => asked.push(ask_zookeeper(&folders, question, count)),
            }
        }
    }

    if asked.is_empty() {
        let files = match wanted {
            Some(Kind::Broker) if has_node => "file with the role broker",
            Some(_) if has_node => "file with the role controller",
            Some(Kind::Broker) => "server.properties",
            Some(_) => "zoo.cfg",
            None => "zoo.cfg or server.properties",
        };
        asked.push(Err(Error::NothingToAsk(files)));
    }
    asked
}

/// Returns the servers that a file starts, each with its data folders. A node may have both kinds.
fn list_servers(file: &ConfigFile) -> Vec<(Kind, Vec<String>)> {
    let mut servers = Vec::new();
    if let Some(folder) = file.quorum_dir() {
        servers.push((Kind::ZooKeeper, vec![folder.display().to_string()]));
    }
    if !file.is_node() || file.has_broker() {
        servers.push((file.kind, data_folders(file)));
    }
    servers
}

fn data_folders(file: &ConfigFile) -> Vec<String> {
    let folders: Vec<String> = file.data_folders().into_iter().map(|(_, folder)| folder).collect();
    match file.kind {
        Kind::Broker if folders.is_empty() => vec![DEFAULT_LOG_DIR.to_owned()],
        _ => folders,
    }
}

/// Reads the history in each folder: a broker writes to the first of its directories that works.
fn read(folders: &[String], question: &Question, count: usize) -> Asked {
    let mut answer = Answer::default();
    let mut failures = Vec::new();
    for folder in folders {
        match history::read(Path::new(folder), question, count) {
            Ok(events) => answer.merge(Answer::new(events)),
            Err(error) => {
                let advice = match error.kind() {
                    io::ErrorKind::PermissionDenied => {
                        ": run this as the server's user, or with sudo"
                    }
                    _ => "",
                };
                failures.push(format!("{folder}/{}: {error}{advice}", history::FILE));
            }
        }
    }

    if failures.len() == folders.len() {
        return Err(Error::History(failures));
    }

    failures.iter().for_each(|failure| answer.add_note(failure));
    Ok(answer)
}

/// `folders`: `dataDir`, and `dataLogDir` if it is set.
fn ask_zookeeper(folders: &[String], question: &Question, count: usize) -> Asked {
    let (Some(data_dir), Some(log_dir)) = (folders.first(), folders.last()) else {
        return Err(Error::NoDataDir);
    };

    let recorded = read(&folders[..1], question, count)?;
    if !matches!(question, Question::Session(_) | Question::Znode(_)) {
        return Ok(recorded);
    }

    let program = std::env::current_exe()?.with_file_name("zk-server");
    let mut command = Command::new(&program);
    command.args(["--why", data_dir, log_dir]);
    for (name, value) in question.to_pairs() {
        command.arg(name).arg(value);
    }

    let failed = |reason| Error::Command { command: program.display().to_string(), reason };
    let output = command.output().map_err(|error| failed(error.to_string()))?;
    let answer = serde_json::from_slice(&output.stdout);
    answer.map_err(|_| failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
}

async fn ask_broker(
    file: &ConfigFile,
    folders: &[String],
    question: &Question,
    count: usize,
) -> Asked {
    let recorded = read(folders, question, count);
    let port = file.value("metrics.http.port").and_then(|port| port.parse().ok());
    let host = file.value("metrics.http.host").filter(|host| !is_wildcard(host));
    let live = match port {
        Some(port @ 1..) => {
            let host = host.unwrap_or("127.0.0.1");
            let answer = tokio::time::timeout(BROKER_TIMEOUT, get(host, port, question)).await;
            let answer = answer.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            answer.map_err(|error| format!("{host}:{port} does not answer ({error})"))
        }
        _ => Err("metrics.http.port is not set".to_owned()),
    };

    match (recorded, live) {
        // Memory has the events that a full disk has not taken.
        (Ok(mut answer), Ok(live)) => {
            answer.merge(live);
            Ok(answer)
        }
        (Err(_), Ok(live)) => Ok(live),
        (Ok(mut answer), Err(why)) => {
            if matches!(question, Question::Topic(..)) {
                answer.add_note(&format!(
                    "Only a running broker knows why it keeps segments, and {why}."
                ));
            }
            Ok(answer)
        }
        (Err(error), Err(_)) => Err(error),
    }
}

async fn get(host: &str, port: u16, question: &Question) -> io::Result<Answer> {
    let socket = TcpStream::connect((strip_brackets(host), port)).await?;
    // The page answers only to this name, unless it is open to all.
    let request = hyper::Request::get(format!("/why?{}", question.to_query()))
        .header(hyper::header::HOST, "localhost");
    let request = request.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
    let opened = hyper::client::conn::http1::handshake(TokioIo::new(socket)).await;
    let (mut sender, connection) = opened.map_err(io::Error::other)?;

    // The sender is dropped with the answer, which ends the connection.
    let answer = async move {
        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        let (head, body) = response.into_parts();
        let body =
            Limited::new(body, MAX_ANSWER_BYTES).collect().await.map_err(io::Error::other)?;
        let status = |_| io::Error::other(format!("{:?} {}", head.version, head.status));
        serde_json::from_slice(&body.to_bytes()).map_err(status)
    };
    tokio::join!(answer, connection).0
}
