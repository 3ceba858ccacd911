//! The audit log: which client changed which znode, with Java's names and order of fields (Java: `AuditHelper`,
//! `AuditEvent`). Writes are noted by the server that their client is connected to, when they are done; the end of a
//! session's ephemerals by every server.

use std::fmt::Write as _;

use proto::escape;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::CreateMode;

use crate::auth::acl::format_permissions;
use crate::ids::SessionId;
use crate::tree::Applied;

use super::conn::Conn;
use super::events::Event;
use super::pipeline::request::Write;
use super::server::Server;

/// Audited request of a client, until it is done.
#[derive(Debug)]
pub(crate) struct Asked {
    session: SessionId,
    user: String,
    address: String,
    operation: &'static str,
    path: Option<String>,
    acl: Option<String>,
    /// of what it creates: path and mode. A multi may create several
    modes: Vec<(String, &'static str)>,
}

/// The fields that there are, in Java's order.
#[derive(Debug, Default)]
struct Fields<'a> {
    session: SessionId,
    user: &'a str,
    address: &'a str,
    operation: &'a str,
    path: &'a str,
    mode: &'a str,
    acl: &'a str,
    failed: bool,
}

impl Fields<'_> {
    fn to_event(&self) -> Event {
        let mut text = format!("session=0x{:x}", self.session);
        for (name, value) in [
            ("user", self.user),
            ("ip", self.address),
            ("operation", self.operation),
            ("znode", self.path),
            ("znode_type", self.mode),
            ("acl", self.acl),
        ] {
            if !value.is_empty() {
                // A tab in a name or in a refused path would begin a field of its own.
                let value = escape::line(value);
                // Writing into a String cannot fail.
                let _ = write!(text, "\t{name}={value}");
            }
        }

        let result = if self.failed { "failure" } else { "success" };
        let _ = write!(text, "\tresult={result}");
        Event::Audit { text, failed: self.failed }
    }
}

fn create_mode_name(flags: i32) -> &'static str {
    match CreateMode::from_flag(flags) {
        Some(CreateMode::Persistent) => "persistent",
        Some(CreateMode::Ephemeral) => "ephemeral",
        Some(CreateMode::PersistentSequential) => "persistent_sequential",
        Some(CreateMode::EphemeralSequential) => "ephemeral_sequential",
        Some(CreateMode::Container) => "container",
        Some(CreateMode::PersistentWithTtl) => "persistent_with_ttl",
        Some(CreateMode::PersistentSequentialWithTtl) => "persistent_sequential_with_ttl",
        None => "",
    }
}

fn acl_text(acl: &[Acl<'_>]) -> String {
    let entry = |acl: &Acl<'_>| {
        let scheme = acl.id.scheme;
        let id = acl.id.id;
        format!("{scheme}:{id}:{}", format_permissions(acl.perms))
    };
    acl.iter().map(entry).collect()
}

/// Name of a transaction's operation in the audit log; `None` for those that are not logged.
fn operation_name(op: i32) -> Option<&'static str> {
    Some(match OpCode::from_code(op)? {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => "create",
        OpCode::Delete | OpCode::DeleteContainer => "delete",
        OpCode::SetData => "setData",
        OpCode::SetAcl => "setAcl",
        OpCode::Reconfig => "reconfig",
        OpCode::Multi => "multiOperation",
        _ => return None,
    })
}

impl Server {
    /// Returns the entry for a client's write, to be logged when it is done; `None` without an audit
    /// log.
    pub(crate) fn audit_entry(&self, slot: u32, write: &Write<'_>) -> Option<Box<Asked>> {
        self.settings.audit.as_ref()?;
        let operation = operation_name(write.op().code())?;
        let conn = self.conns.get(slot)?;
        let mut path = None;
        let mut acl = None;
        let mut modes = Vec::new();
        match write {
            Write::Create(create) => {
                path = Some(create.path);
                modes.push((create.path.to_owned(), create_mode_name(create.flags)));
            }
            Write::Delete(delete) => path = Some(delete.path),
            Write::DeleteContainer(delete) => path = Some(delete.path),
            Write::SetData(set) => path = Some(set.path),
            Write::SetAcl(set) => {
                path = Some(set.path);
                acl = Some(acl_text(&set.acl));
            }
            // Java's list has none with a TTL.
            Write::Multi(writes) => modes.extend(writes.iter().filter_map(|write| match write {
                Write::Create(create) if create.op != OpCode::CreateTtl => {
                    Some((create.path.to_owned(), create_mode_name(create.flags)))
                }
                _ => None,
            })),
            _ => {}
        }

        Some(Box::new(Asked {
            session: conn.session,
            user: self.user_names(conn),
            address: crate::auth::ip::format_host_address(conn.peer.ip()),
            operation,
            path: path.map(str::to_owned),
            acl,
            modes,
        }))
    }

    /// Names of the identities of a client (Java: `AuthUtil.getUsers`).
    fn user_names(&self, conn: &Conn) -> String {
        let providers = &self.settings.providers;
        let names = conn.ids.iter().map(|id| providers.user_name(id.as_id()));
        let names: Vec<&str> = names.filter(|name| !name.trim().is_empty()).collect();
        names.join(",")
    }

    /// Notes a client's write that is done. `refused`: its transaction is an error.
    pub(crate) fn audit_result(&mut self, asked: &Asked, applied: &Applied<'_>, refused: bool) {
        let all = Fields {
            session: asked.session,
            user: &asked.user,
            address: &asked.address,
            ..Fields::default()
        };

        let mode_of = |path: &str| {
            let of_path = asked.modes.iter().find(|(created, _)| created == path);
            of_path.map_or("", |(_, mode)| *mode)
        };
        if applied.op == OpCode::Multi.code() {
            let mut failed = false;
            for sub in &applied.multi {
                failed |= sub.op == OpCode::Error.code();
                if let Some(operation) = operation_name(sub.op) {
                    let mode = match operation {
                        "create" => mode_of(sub.path),
                        _ => "",
                    };
                    self.write_audit(&Fields { operation, path: sub.path, mode, ..all });
                }
            }

            if failed {
                self.write_audit(&Fields { operation: asked.operation, failed, ..all });
            }
            return;
        }

        let path = if refused { asked.path.as_deref().unwrap_or_default() } else { applied.path };
        self.write_audit(&Fields {
            operation: asked.operation,
            path,
            mode: asked.path.as_deref().map_or("", mode_of),
            acl: asked.acl.as_deref().unwrap_or_default(),
            failed: refused || applied.err != 0,
            ..all
        });
    }

    /// The ephemerals that go with a session's end; none where there is no audit log.
    pub(crate) fn ephemerals_to_audit(&self, op: OpCode, session: SessionId) -> Vec<String> {
        match &self.settings.audit {
            Some(_) if op == OpCode::CloseSession => self.db.tree().ephemerals_of(session),
            _ => Vec::new(),
        }
    }

    pub(crate) fn audit_ephemerals(&mut self, session: SessionId, paths: &[String]) {
        let own_user = self.settings.audit.clone().unwrap_or_default();
        for path in paths {
            self.write_audit(&Fields {
                session,
                user: &own_user,
                operation: "ephemeralZNodeDeletionOnSessionCloseOrExpire",
                path,
                ..Fields::default()
            });
        }
    }

    fn write_audit(&mut self, fields: &Fields<'_>) {
        self.push_audit_event(fields.to_event());
    }
}
