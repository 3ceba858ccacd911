//! The commands that print the past: get, ls, diff, history and export.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto::escape;
use serde_json::{Value, json};
use zk_service::auth::acl::format_permissions;
use zk_service::ids::Zxid;
use zk_service::tree::ephemeral::{EphemeralType, ttl_of};
use zk_service::tree::txn::{Body, Kind};

use super::arguments::View;
use super::error::ToolError;
use super::load_existing;
use crate::backup::files::{
    Folders, Moment, Past, Scope, Transactions, Znode, format_time, is_within, operations,
};

/// Characters of a znode's data in a line of `diff` and `history`.
const MAX_PREVIEW_CHARS: usize = 60;

pub(super) fn print(
    folders: &Folders,
    at: Option<Moment>,
    view: View,
    root: &str,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let load = |levels| -> Result<Past, ToolError> {
        let past = load_existing(folders, at, root, levels)?;
        err!("At {}:", past.describe());
        Ok(past)
    };
    let written = match view {
        View::Get => {
            let past = load(0)?;
            let data = past.get(root).and_then(|node| node.data);
            let written = out.write_all(data.unwrap_or(b"null"));
            written.and_then(|()| writeln!(out))
        }
        View::List => writeln!(out, "[{}]", load(1)?.children(root).join(", ")),
        View::Export => export(&load(usize::MAX)?, root, out),
        View::Diff => {
            let levels = usize::MAX;
            let scope = Scope { root, levels };
            let old = Past::load(folders, at.unwrap_or(Moment::End), scope)?;
            let new = Past::load(folders, Moment::End, scope)?;
            err!("From {} to {}:", old.describe(), new.describe());
            print_diff(&old, &new, root, out)
        }
        View::History => print_history(folders, at, root, out)?,
    };
    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(ToolError::Output(error)),
        _ => Ok(()),
    }
}

/// Quotes the beginning of a znode's data, with control characters escaped.
fn preview(data: Option<&[u8]>) -> String {
    let Some(data) = data else {
        return "null".to_owned();
    };
    let text = String::from_utf8_lossy(data);
    match text.char_indices().nth(MAX_PREVIEW_CHARS) {
        Some((end, _)) => format!("{:?}... ({} bytes)", &text[..end], data.len()),
        None => format!("{text:?}"),
    }
}

fn export(past: &Past, root: &str, out: &mut dyn Write) -> io::Result<()> {
    for path in past.paths(root) {
        if let Some(node) = past.get(&path) {
            writeln!(out, "{}", escape::json(&to_json(&path, &node).to_string()))?;
        }
    }
    Ok(())
}

fn to_json(path: &str, node: &Znode<'_>) -> Value {
    let mut json = json!({ "path": path });
    match node.data.map(std::str::from_utf8).transpose() {
        Ok(text) => json["data"] = json!(text),
        Err(_) => json["dataBase64"] = json!(STANDARD.encode(node.data.unwrap_or_default())),
    }

    json["acl"] = node
        .acl
        .iter()
        .map(|acl| format!("{}:{}:{}", acl.scheme, acl.id, format_permissions(acl.perms)))
        .collect();
    let stat = &node.stat;
    match node.kind {
        EphemeralType::Void => {}
        EphemeralType::Normal => {
            json["ephemeralOwner"] = json!(format!("{:#x}", stat.ephemeral_owner));
        }
        EphemeralType::Container => json["container"] = json!(true),
        EphemeralType::Ttl => json["ttl"] = json!(ttl_of(stat.ephemeral_owner)),
    }

    json["dataVersion"] = json!(stat.version);
    json["cZxid"] = json!(format!("{:#x}", stat.czxid));
    json["mZxid"] = json!(format!("{:#x}", stat.mzxid));
    json["ctime"] = json!(stat.ctime);
    json["mtime"] = json!(stat.mtime);
    json
}

fn print_diff(old: &Past, new: &Past, root: &str, out: &mut dyn Write) -> io::Result<()> {
    for path in old.paths(root) {
        let (Some(was), Some(is)) = (old.get(&path), new.get(&path)) else {
            writeln!(out, "- {path}")?;
            continue;
        };

        if was.data != is.data {
            let was = preview(was.data);
            let is = preview(is.data);
            writeln!(out, "~ {path} data {was} -> {is}")?;
        }

        if was.acl != is.acl {
            writeln!(out, "~ {path} ACL")?;
        }
    }

    for path in new.paths(root).filter(|path| old.get(path).is_none()) {
        writeln!(out, "+ {path}")?;
    }
    Ok(())
}

/// Prints the changes since a moment. The inner error is that of the output.
fn print_history(
    folders: &Folders,
    since: Option<Moment>,
    root: &str,
    out: &mut dyn Write,
) -> Result<io::Result<()>, ToolError> {
    let after = match since {
        Some(moment) => moment.last_logged(folders)?,
        None => Zxid(-1),
    };
    let mut transactions = Transactions::open_after(folders, after)?;
    let mut is_first = true;
    while let Some(entry) = transactions.next_record()? {
        let header = entry.header;
        if std::mem::take(&mut is_first) {
            err!("From {:#x} ({}) on:", header.zxid, format_time(header.time));
        }

        for change in operations(&entry)?.iter().flat_map(|op| describe_changes(op, root)) {
            let time = format_time(header.time);
            let zxid = header.zxid;
            let session = header.client_id;
            if let Err(error) = writeln!(out, "{time} {zxid:#x} session {session:#x} {change}") {
                return Ok(Err(error));
            }
        }
    }

    let flushed = out.flush();
    for (last, next) in transactions.gaps() {
        let last = last.0;
        let next = next.0;
        err!("The files do not have the transactions between {last:#x} and {next:#x}.");
    }
    Ok(flushed)
}

/// Describes the changes of an operation at or below `root`.
fn describe_changes(operation: &Body<'_>, root: &str) -> Vec<String> {
    match operation {
        Body::Create(create) if is_within(create.path, root) => {
            let kind = match create.kind {
                Kind::Plain => "",
                Kind::Ephemeral => " (ephemeral)",
                Kind::Container => " (container)",
                Kind::Ttl(_) => " (TTL)",
            };
            let data = preview(create.data);
            vec![format!("create {} {data}{kind}", create.path)]
        }
        Body::Delete { path } if is_within(path, root) => vec![format!("delete {path}")],
        Body::SetData { path, data, .. } if is_within(path, root) => {
            vec![format!("set {path} {}", preview(*data))]
        }
        Body::SetAcl { path, .. } if is_within(path, root) => vec![format!("setAcl {path}")],
        Body::CloseSession(Some(paths)) => paths
            .iter()
            .filter(|path| is_within(path, root))
            .map(|path| format!("delete {path} (its session has ended)"))
            .collect(),
        _ => Vec::new(),
    }
}
