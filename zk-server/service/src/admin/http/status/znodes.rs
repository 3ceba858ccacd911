//! The page of one znode, and the page of the largest ones.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use proto::zk::acl::Acl;
use proto::zk::stat::Stat;
use proto_page::{Cell, Page, Query, Subject, Table};
use proto_runtime::format::text::format_size;

use super::branches;
use super::tree::{PublicTree, needs_login};
use crate::admin::AdminState;
use crate::auth::acl::format_permissions;
use crate::auth::kafka::SECRET_PATHS;
use crate::tree::acls::AclList;
use crate::tree::ephemeral::EphemeralType;
use crate::tree::nodes::{NodeId, ROOT};

/// Bytes of a znode's data that the page shows.
const MAX_SHOWN_BYTES: usize = 16 << 10;
/// Bytes of binary data that the page shows.
const MAX_DUMPED_BYTES: usize = 512;
const MAX_ACL_ENTRIES: usize = 100;
/// Znodes in each list of the largest.
const LISTED_ZNODES: usize = 20;

pub(super) fn link_cell(text: &str, path: &str) -> Cell {
    Cell::Link(text.to_owned(), Subject::Znode(path.to_owned()).href())
}

/// The reason why the page shows no znode at all.
fn unavailable_page(admin: &AdminState, title: &str) -> Page {
    let note = if needs_login(admin) {
        "Clients of this server must authenticate, so the page shows no znodes."
    } else {
        "This server serves no znodes until it has a leader."
    };
    let mut page = Page::titled(title.to_owned());
    page.notes.push(note.to_owned());
    page
}

/// The values of a znode that need the core's lock.
struct Found {
    id: NodeId,
    stat: Stat,
    kind: EphemeralType,
    acl: Arc<AclList>,
}

pub(super) async fn znode_page(query: &Query, admin: &AdminState, path: &str) -> Page {
    let path = match path.trim_end_matches('/') {
        "" => "/",
        path => path,
    };
    let found = admin.core.with_server(|server| {
        let tree = server.database().tree();
        let found = tree.find(path).map(|id| {
            let node = tree.node(id);
            Found {
                id,
                stat: tree.stat(node),
                kind: tree.types().classify(node.stat().ephemeral_owner),
                acl: tree.acls().get(node.acl),
            }
        });
        Some((PublicTree::from_server(admin, server)?, found))
    });

    let mut page = match found.flatten() {
        None => unavailable_page(admin, path),
        Some((_, None)) => Page::missing(path.to_owned(), "This znode does not exist."),
        Some((tree, Some(found))) => {
            let query = query.clone();
            let path = path.to_owned();
            let work = move || {
                let mut page = describe(&query, &tree, &path, &found);
                page.tree = Some(branches::tree_around(&tree, found.id));
                page
            };
            tokio::task::spawn_blocking(work).await.unwrap_or_default()
        }
    };

    if path == "/" {
        return page;
    }

    let ends = path.match_indices('/').map(|(at, _)| at.max(1));
    for parent in ends.filter_map(|end| path.get(..end)) {
        let name = parent.rsplit('/').next().filter(|name| !name.is_empty());
        let href = Subject::Znode(parent.to_owned()).href();
        page.parents.push((name.unwrap_or("root").to_owned(), href));
    }
    page
}

fn describe(query: &Query, tree: &PublicTree, path: &str, found: &Found) -> Page {
    let mut page = Page::titled(path.to_owned());
    let Some(node) = tree.node(found.id) else {
        page.notes.push("The ACL of this znode does not let everyone read it.".to_owned());
        return page;
    };

    let stat = &found.stat;
    let kind = match found.kind {
        EphemeralType::Void => "persistent",
        EphemeralType::Normal => "ephemeral",
        EphemeralType::Container => "container",
        EphemeralType::Ttl => "TTL",
    };

    page.facts = vec![
        ("Type", Cell::text(kind)),
        ("Size", Cell::Bytes(node.data_len() as u64)),
        ("Children", Cell::Number(stat.num_children.into())),
        ("Version", Cell::Number(stat.version.into())),
        ("Created", time_cell(stat.ctime)),
        ("Changed", time_cell(stat.mtime)),
    ];

    if found.kind == EphemeralType::Normal {
        let session = format!("0x{:x}", stat.ephemeral_owner);
        let href = Subject::Session(session.clone()).href();
        page.facts.push(("Session", Cell::Link(session, href)));
    }

    let history = format!("{}&table=history", Subject::Znode(path.to_owned()).href());
    page.tabs.push(("History", history));
    match node.data().unwrap_or_default() {
        [] => {}
        _ if SECRET_PATHS.iter().any(|part| path.contains(part)) => {
            page.notes.push(
                "Kafka keeps credentials here, so the page does not show the data.".to_owned(),
            );
        }
        data => page.data = Some(preview_data(data)),
    }

    if let Some(text) = &query.search {
        branches::add_matches(query, &mut page, tree, found.id, text);
        return page;
    }

    let mut children: Vec<_> = tree.children(found.id).collect();
    children.sort_unstable();
    let row = |at: usize| {
        let (name, id) = children[at];
        znode_row(tree, name, id)
    };

    let columns = &["Name", "Access", "Size", "Children", "Changed"];
    page.add(Table::new(query, "children", "Children", columns, children.len(), &row));
    let entries: Vec<Acl<'_>> = found.acl.iter().take(MAX_ACL_ENTRIES).collect();
    let row = |at: usize| {
        let Acl { perms, id } = &entries[at];
        // The hash of a password follows the user's name.
        let name = match id.scheme {
            "digest" => id.id.split(':').next().unwrap_or_default(),
            _ => id.id,
        };
        vec![Cell::text(id.scheme), Cell::text(name), Cell::Code(format_permissions(*perms))]
    };

    page.add(Table::new(
        query,
        "acl",
        "ACL",
        &["Scheme", "Id", "Permissions"],
        entries.len(),
        &row,
    ));
    page
}

/// The name, the access, the size, the children and the time of change. A protected znode has only the first two.
pub(super) fn znode_row(tree: &PublicTree, name: &str, id: NodeId) -> Vec<Cell> {
    let node = tree.node(id);
    vec![
        link_cell(name, &tree.path_of(id)),
        node.map_or(Cell::text("protected"), |_| Cell::Unknown),
        Cell::bytes(node.map(|node| node.data_len() as u64)),
        Cell::number(node.map(|node| node.children().into())),
        node.map_or(Cell::Unknown, |node| time_cell(node.stat().mtime)),
    ]
}

/// The znodes that a server creates itself have the time 0.
fn time_cell(ms: i64) -> Cell {
    Cell::time((ms > 0).then_some(ms))
}

/// The beginning of the data: as text if it is UTF-8, else in hexadecimal.
fn preview_data(data: &[u8]) -> String {
    let (mut text, count) = match std::str::from_utf8(data) {
        Ok(text) => {
            let mut ends = (0..=MAX_SHOWN_BYTES.min(text.len())).rev();
            let end = ends.find(|end| text.is_char_boundary(*end)).unwrap_or(0);
            (text[..end].to_owned(), end)
        }
        Err(_) => {
            let bytes = &data[..data.len().min(MAX_DUMPED_BYTES)];
            let hex =
                |line: &[u8]| line.iter().map(|byte| format!("{byte:02x} ")).collect::<String>();
            (bytes.chunks(32).map(hex).collect::<Vec<_>>().join("\n"), bytes.len())
        }
    };
    if count < data.len() {
        text.push_str(&format!("\n… and {} more", format_size((data.len() - count) as u64)));
    }
    text
}

/// Paths with their sizes, and paths with their numbers of children, the largest first.
pub(super) struct Largest([Vec<(String, usize)>; 2]);

impl Largest {
    /// Walks through all znodes that a client without a login can list and read.
    pub(super) fn find(tree: &PublicTree) -> Self {
        let mut heaps = [BinaryHeap::new(), BinaryHeap::new()];
        let mut unvisited = vec![ROOT];
        while let Some(id) = unvisited.pop() {
            let Some(node) = tree.node(id) else { continue };
            for (heap, value) in heaps.iter_mut().zip([node.data_len(), node.children() as usize]) {
                let least = if heap.len() == LISTED_ZNODES { heap.peek() } else { None };
                if value > least.map_or(0, |Reverse((least, _))| *least) {
                    heap.push(Reverse((value, id)));
                }
                if heap.len() > LISTED_ZNODES {
                    heap.pop();
                }
            }
            unvisited.extend(tree.children(id).map(|(_, id)| id));
        }

        Self(heaps.map(|heap: BinaryHeap<Reverse<(usize, NodeId)>>| {
            let path = |id| {
                if id == ROOT { "/".to_owned() } else { tree.path_of(id) }
            };
            let sorted = heap.into_sorted_vec().into_iter();
            sorted.map(|Reverse((value, id))| (path(id), value)).collect()
        }))
    }
}

pub(super) fn largest_page(query: &Query, admin: &AdminState, largest: Option<&Largest>) -> Page {
    let title = "Largest znodes";
    let Some(Largest([by_size, by_children])) = largest else {
        return unavailable_page(admin, title);
    };

    let mut page = Page::titled(title.to_owned());
    let row = |at: usize| {
        let (path, bytes) = &by_size[at];
        vec![link_cell(path, path), Cell::Bytes(*bytes as u64)]
    };
    page.add(Table::new(query, "by_size", "Most bytes", &["Path", "Size"], by_size.len(), &row));

    let row = |at: usize| {
        let (path, count) = &by_children[at];
        vec![link_cell(path, path), Cell::count(*count)]
    };
    page.add(Table::new(
        query,
        "by_children",
        "Most children",
        &["Path", "Children"],
        by_children.len(),
        &row,
    ));
    page
}
