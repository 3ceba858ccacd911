//! The commands `snapshot` and `restore` (Java: `SnapshotCommand`, `RestoreCommand`).
//! Neither holds a snapshot in memory as bytes: one goes out of its file, one goes into a file first.

use std::io::{self, Read};
use std::time::Instant;

use proto_status::http::{Content, Request, Response};
use serde_json::json;

use super::commands::Body;
use super::rights::{self, FrozenTree};
use super::{error_response, json_response, refusal_response};
use crate::admin::AdminState;
use crate::auth::Identity;
use crate::net::deferred_flush;
use crate::store::DiskFile;
use crate::store::snapshot_upload::{Incoming, Received, SnapshotUploadError};
use crate::threads::log::Taken;

pub(super) async fn snapshot(
    request: &Request,
    admin: &AdminState,
    ids: Vec<Identity>,
) -> Response {
    const NAME: &str = "snapshot";

    if let Some(refusal) = disabled_response(NAME, admin.config.admin.snapshot, admin) {
        return refusal;
    }

    let Some(frozen) = admin.core.with_server(|server| FrozenTree::new(server)) else {
        let error = "This ZooKeeper instance is not currently serving requests";
        return error_response(200, NAME, error);
    };
    let image = match tokio::task::spawn_blocking(move || frozen.into_image_for(&ids)).await {
        Ok(Ok(image)) => image,
        Ok(Err(refused)) => return refusal_response(NAME, request, &refused),
        Err(error) => return error_response(500, NAME, &error.to_string()),
    };

    if !admin.snapshot_rate_limit.snapshots.try_acquire() {
        admin.snapshot_rate_limit.lock().snapshots_limited += 1;
        return rate_limited_response(NAME);
    }

    let streaming = request.query.iter().find(|(name, _)| name == "streaming");
    let streaming = streaming.is_none_or(|(_, value)| value.eq_ignore_ascii_case("true"));
    let why = match admin.log.take_snapshot(image).await {
        Ok(Ok(taken)) => return snapshot_response(taken, streaming),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the server is stopping".to_owned(),
    };
    admin.snapshot_rate_limit.lock().snapshot_errors += 1;
    tracing::warn!("The snapshot that {} wants failed: {why}", request.peer);
    error_response(500, NAME, &why)
}

fn snapshot_response(taken: Taken, streaming: bool) -> Response {
    let headers = vec![
        ("last_zxid", format!("0x{:x}", taken.zxid.0)),
        ("snapshot_size", taken.bytes.to_string()),
    ];
    if !streaming {
        let mut response = json_response(200, "snapshot", Body::new());
        response.headers.extend(headers);
        return response;
    }

    Response {
        status: 200,
        content_type: "application/octet-stream",
        headers,
        body: Content::Stream {
            length: taken.bytes,
            source: Box::new(FromFile { file: taken.file, at: 0 }),
        },
    }
}

struct FromFile {
    file: Box<dyn DiskFile>,
    at: u64,
}

impl Read for FromFile {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let n = self.file.read_at(buf, self.at)?;
        self.at += n as u64;
        Ok(n)
    }
}

pub(super) async fn restore(
    request: &mut Request,
    admin: &AdminState,
    ids: &[Identity],
) -> Response {
    const NAME: &str = "restore";

    if let Some(refusal) = disabled_response(NAME, admin.config.admin.restore, admin) {
        return refusal;
    }

    // Neither of these refusals counts for the rate limit.
    if let Some(Err(refused)) = admin.core.with_server(|server| rights::check_restore(server, ids))
    {
        return refusal_response(NAME, request, &refused);
    }
    if let Some(Some(why)) = admin.core.with_peer(|peer| peer.restore_obstacle()) {
        return restore_failure(503, &why, request, admin);
    }
    if !admin.snapshot_rate_limit.restores.try_acquire() {
        admin.snapshot_rate_limit.lock().restores_limited += 1;
        return rate_limited_response(NAME);
    }

    let begun = Instant::now();
    let (status, why) = match try_restore(request, admin, ids).await {
        Ok(zxid) => {
            let ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
            tracing::info!("Restore taken in {ms} ms");
            admin.snapshot_rate_limit.lock().restore_ms.record(ms);
            let mut body = Body::new();
            body.insert("last_zxid".to_owned(), json!(zxid));
            return json_response(200, NAME, body);
        }
        Err(refused) => refused,
    };
    restore_failure(status, &why, request, admin)
}

fn restore_failure(status: u16, why: &str, request: &Request, admin: &AdminState) -> Response {
    admin.snapshot_rate_limit.lock().restore_errors += 1;
    tracing::warn!("The snapshot from {} is not restored: {why}", request.peer);
    error_response(status, "restore", why)
}

/// The zxid of the snapshot that is the state of this server, or its ensemble, from here on; or the
/// status and why it is not.
async fn try_restore(
    request: &mut Request,
    admin: &AdminState,
    ids: &[Identity],
) -> Result<i64, (u16, String)> {
    let mut incoming = admin.intake.begin(request.body.length()).map_err(internal_error)?;
    loop {
        let piece = request.body.next_chunk().await;
        let piece = piece.map_err(|error| (500, format!("the request breaks off: {error}")))?;
        let Some(piece) = piece else { break };
        deferred_flush::flush_and_block(|| incoming.write(&piece)).map_err(internal_error)?;
    }

    let bytes = incoming.len();
    let reading = tokio::task::spawn_blocking(move || Incoming::read(incoming)).await;
    let Received { database, zxid, nodes, longest, same_digest } =
        reading.map_err(|error| (500, error.to_string()))?.map_err(internal_error)?;
    if admin.core.ensemble().is_some() {
        check_node_size(longest, admin).map_err(|why| (503, why))?;
    }

    let sessions = database.sessions().len();
    tracing::info!(
        "Restoring a snapshot of {bytes} bytes from {}: lastProcessedZxid=0x{:x}, nodeCount={nodes}, \
         sessionCount={sessions}",
        request.peer,
        zxid.0
    );
    if !same_digest {
        tracing::warn!("The digest in the snapshot is not that of the tree it gives");
    }

    // A client may have protected a znode during the upload.
    let restored = admin.core.restore(database, |server| match server {
        Some(server) => rights::check_restore(server, ids),
        None => Err(rights::NOT_SERVING),
    });
    match restored.map_err(|refused| (refused.status, refused.why.to_owned()))?.await {
        Ok(Ok(())) => Ok(zxid.0),
        Ok(Err(why)) => Err((503, why)),
        Err(_) => Err((503, "the server is stopping".to_owned())),
    }
}

/// Whether the other members can read it from this one, Java's too.
fn check_node_size(longest: usize, admin: &AdminState) -> Result<(), String> {
    let most = admin.config.limits.longest_record;
    if longest <= most {
        return Ok(());
    }
    Err(format!(
        "it has a znode of {longest} bytes, and members of an ensemble take at most {most} of one from \
         each other, jute.maxbuffer and its extra size: raise jute.maxbuffer on all of them first; nothing has changed"
    ))
}

fn internal_error(error: SnapshotUploadError) -> (u16, String) {
    (500, error.to_string())
}

/// Switched off, or impossible with this configuration.
fn disabled_response(name: &'static str, enabled: bool, admin: &AdminState) -> Option<Response> {
    if !enabled {
        tracing::warn!("The {name} command is disabled");
        let why = format!("admin.{name}.enabled is false");
        return Some(error_response(503, name, &why));
    }
    if !admin.config.files.last_processed_zxid {
        let why = "serializeLastProcessedZxid.enabled must not be false for this command";
        return Some(error_response(500, name, why));
    }
    None
}

fn rate_limited_response(name: &'static str) -> Response {
    tracing::warn!("A {name} request was rate limited");
    error_response(429, name, "too soon after the one before (admin.rateLimiterIntervalInMS)")
}
