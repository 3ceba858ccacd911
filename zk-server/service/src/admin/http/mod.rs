//! The AdminServer: commands over HTTP with JSON answers (Java: `JettyAdminServer`, `Commands`). It also
//! serves the status page. Its failure to start never stops the server.

mod access;
mod commands;
mod member;
mod rights;
mod shed;
mod snapshots;
mod status;

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use proto::escape;
use proto_runtime::net::listen::Listener;
use proto_security::tls::Acceptor;
use proto_status::http::{Https, Limits, Request, Response};
use serde_json::{Map, Value, json};

use crate::admin::AdminState;
use crate::config::Admin;
use access::{Endpoint, Refused};
use commands::Run;
use status::StatusPage;

/// The AdminServer's port, bound and not served yet.
#[derive(Debug)]
pub struct Port {
    listener: Listener,
    acceptor: Option<Acceptor>,
}

impl Port {
    pub fn number(&self) -> Option<u16> {
        Some(self.listener.local_addr().ok()?.port())
    }
}

/// Reads the stores and binds the port. The error names the cause and the remedy.
pub async fn bind(settings: &Admin) -> Result<Port, String> {
    let acceptor = settings.tls.as_ref().map(|tls| tls.acceptor()).transpose();
    let acceptor = acceptor.map_err(|error| error.to_string())?;
    let address = &settings.address;
    let port = settings.port;
    match proto_runtime::net::listen::bind_host(address, port).await {
        Ok(listener) => Ok(Port { listener, acceptor }),
        Err(error) => {
            let holder = proto_runtime::net::port_holder::find_holder(port)
                .map_or_else(String::new, |who| format!(", which {who} holds"));
            Err(format!(
                "cannot bind {address}:{port}{holder}: {error}. Change admin.serverPort, or set \
                 admin.enableServer=false in zoo.cfg"
            ))
        }
    }
}

/// Serves until it is dropped.
pub async fn serve(port: Port, admin: Arc<AdminState>) {
    let settings = &admin.config.admin;
    let limits = Limits {
        idle: Duration::from_millis(settings.idle_timeout_ms.max(1)),
        connections: 64,
        crowded_from: admin.ports.descriptors.crowded_threshold(),
    };

    let is_unified = settings.tls.as_ref().is_some_and(|tls| tls.is_unified);
    let tls = port.acceptor.as_ref().map(|acceptor| acceptor.live().clone());
    let https = port.acceptor.map(|acceptor| Https {
        acceptor,
        plain_connections: is_unified.then(|| admin.ports.counters.insecure_admin.clone()),
    });
    let page = Arc::new(StatusPage::new(&admin, https.is_some() && !is_unified));
    let sampled = admin.clone();
    let sampler = page.clone();
    let address = port.listener.local_addr().ok().map(|address| address.ip());

    let serving =
        proto_status::http::serve_with_tls(port.listener, https, limits, move |request| {
            let admin = admin.clone();
            let page = page.clone();
            let certificates = tls.as_ref().map(|tls| tls.certificates()).unwrap_or_default();
            async move {
                // The list of commands keeps its path, also where `admin.commandURL` is `/`.
                let base = admin.config.admin.command_url.trim_end_matches('/');
                let is_list = request.path.trim_end_matches('/') == base;
                match page.route(&request) {
                    Some(route) if !is_list => page.answer(route, &admin).await,
                    _ => answer(request, &admin, &Endpoint { address, certificates }).await,
                }
            }
        });
    tokio::join!(serving, sampler.record_curves(&sampled));
}

/// Commands that are answered while no server runs.
const WITHOUT_SERVER: [&str; 6] =
    ["environment", "get_trace_mask", "monitor", "set_trace_mask", "system_properties", "zabstate"];

async fn answer(mut request: Request, admin: &AdminState, endpoint: &Endpoint) -> Response {
    let base = admin.config.admin.command_url.trim_end_matches('/');
    let Some(rest) = request.path.strip_prefix(base) else {
        return Response::not_found();
    };

    let name = match rest.strip_prefix('/') {
        Some(name) => name.split('/').next().unwrap_or_default().to_owned(),
        None if rest.is_empty() => String::new(),
        None => return Response::not_found(),
    };

    // Of an answer to HEAD only the head leaves.
    let gets = request.method == Method::GET || request.method == Method::HEAD;
    if !gets && request.method != Method::POST {
        let posted = commands::find(&name).is_some_and(|c| c.run.is_posted());
        let hint = if posted { "use POST\n" } else { "use GET\n" };
        return Response::new(405, "text/plain", hint);
    }

    if name.is_empty() {
        return Response::new(200, "text/html;charset=utf-8", command_index_page(base));
    }
    let Some(command) = commands::find(&name) else {
        return error_response(200, &name, &format!("Unknown command: {name}"));
    };

    // Between two roles in an ensemble (Java: `Command.isServerRequired`).
    let serving = admin.core.with_server(|_| ()).is_some();
    if !serving && !WITHOUT_SERVER.contains(&command.name) {
        let error = "This ZooKeeper instance is not currently serving requests";
        // Java answers with 200 here too, and a script would take the restore for done.
        let status = if matches!(command.run, Run::Restore) { 503 } else { 200 };
        return error_response(status, command.name, error);
    }

    let checked = match command.run {
        Run::Get(_) => Ok(Vec::new()),
        _ => access::check(&request, admin, endpoint),
    };
    let ids = match checked {
        Ok(ids) => ids,
        Err(refused) => return refusal_response(command.name, &request, &refused),
    };

    match command.run {
        Run::Get(run) if gets => json_response(200, command.name, run(&request, admin)),
        Run::Snapshot if gets => snapshots::snapshot(&request, admin, ids).await,
        Run::Restore if request.method == Method::POST => {
            snapshots::restore(&mut request, admin, &ids).await
        }
        Run::ShedConnections if request.method == Method::POST => {
            shed::shed_connections(&mut request, admin, &ids).await
        }
        // Java answers these with status 500 and where it failed.
        run if run.is_posted() => {
            error_response(405, command.name, "This command does not support GET")
        }
        _ => error_response(405, command.name, "This command does not support POST"),
    }
}

/// The page that lists all commands.
fn command_index_page(base: &str) -> String {
    let mut page = String::new();
    for command in commands::ALL {
        let name = command.name;
        page.push_str(&format!("<a href=\"{base}/{name}\">{name}</a>\n<br/>\n"));
    }
    page
}

/// Logs a refusal, and returns its answer.
fn refusal_response(command: &str, request: &Request, refused: &Refused) -> Response {
    tracing::warn!("{command} of {} is refused: {}", request.peer, refused.why);
    error_response(refused.status, command, refused.why)
}

fn error_response(status: u16, command: &str, error: &str) -> Response {
    let mut body = Map::new();
    body.insert("command".to_owned(), json!(command));
    body.insert("error".to_owned(), json!(error));
    Response::new(
        status,
        "application/json",
        escape::json(&pretty_json(&Value::Object(body))).into_owned(),
    )
}

/// Puts `command` and `error` behind the fields of a command's answer, as Java does.
fn json_response(status: u16, command: &str, mut body: Map<String, Value>) -> Response {
    body.insert("command".to_owned(), json!(command));
    body.entry("error").or_insert(Value::Null);
    Response::new(
        status,
        "application/json",
        escape::json(&pretty_json(&Value::Object(body))).into_owned(),
    )
}

/// Indented as Jackson does it: `"key" : value`, arrays on one line.
fn pretty_json(value: &Value) -> String {
    let mut out = String::new();
    write(value, 0, &mut out);
    out
}

fn write(value: &Value, depth: usize, out: &mut String) {
    match value {
        Value::Object(map) if map.is_empty() => out.push_str("{ }"),
        Value::Object(map) => {
            out.push_str("{\n");
            for (at, (key, value)) in map.iter().enumerate() {
                out.push_str(&"  ".repeat(depth + 1));
                out.push_str(&Value::String(key.clone()).to_string());
                out.push_str(" : ");
                write(value, depth + 1, out);
                out.push_str(if at + 1 < map.len() { ",\n" } else { "\n" });
            }
            out.push_str(&"  ".repeat(depth));
            out.push('}');
        }
        Value::Array(items) if items.is_empty() => out.push_str("[ ]"),
        Value::Array(items) => {
            out.push_str("[ ");
            for (at, item) in items.iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                write(item, depth, out);
            }
            out.push_str(" ]");
        }
        other => out.push_str(&other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_laid_out_as_jackson_does() {
        let value = json!({"a": [1, {"b": "c"}], "d": [], "e": {}, "f": null, "g": 1.0});
        assert_eq!(
            pretty_json(&value),
            "{\n  \"a\" : [ 1, {\n    \"b\" : \"c\"\n  } ],\n  \"d\" : [ ],\n  \"e\" : { },\n  \
             \"f\" : null,\n  \"g\" : 1.0\n}"
        );
    }

    #[test]
    fn every_command_is_listed_in_the_order_of_java() {
        let page = command_index_page("/commands");
        assert!(page.starts_with("<a href=\"/commands/configuration\">configuration</a>\n<br/>\n"));
        assert_eq!(page.lines().count(), 2 * 29);
        let names: Vec<&str> = commands::ALL.iter().map(|c| c.name).collect();
        assert!(names.is_sorted());
    }
}
