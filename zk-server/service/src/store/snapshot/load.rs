//! Reading a snapshot into an [`ImageSink`] (Java: `FileSnap.deserialize`, `DataTree.deserialize`).

use std::io;
use std::path::Path;

use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::acl::{Acl, Id};
use proto::zk::stat::StatPersisted;

use super::input::{Input, invalid_data};
use super::{Compression, Disk, MAGIC, open_stream};
use crate::ids::Zxid;
use crate::image::{ImageNode, ImageSink, ZxidDigest};
use crate::store::names::{SNAPSHOT, zxid_of};

/// Bytes of the key of the ACL and the persisted stat that end a node.
const NODE_END: usize = 8 + 60;
/// Bytes of a seal: checksum, length, "/".
const SEAL: usize = 8 + 4 + 1;

/// Data behind the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Trailer {
    /// 3.6 and later
    pub digest: Option<ZxidDigest>,
    /// 3.9 and later
    pub last_processed: Option<Zxid>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Loaded {
    /// from the file's name: where the replay of the log continues
    pub zxid: Zxid,
    pub nodes: u64,
    /// bytes of the longest data of a node
    pub longest: usize,
    pub trailer: Trailer,
}

/// Loads a file whole, or returns why it is no snapshot; the sink is then in no usable state.
///
/// The sink gets the digest only where it can be checked: Java's fuzzy snapshots carry one of a
/// later zxid, and a leader's first snapshot of an epoch one of an earlier.
pub fn load(disk: &dyn Disk, path: &Path, sink: &mut dyn ImageSink) -> Result<Loaded, String> {
    load_bounded(disk, path, sink, usize::MAX).map_err(|error| error.to_string())
}

fn load_bounded(
    disk: &dyn Disk,
    path: &Path,
    sink: &mut dyn ImageSink,
    max_node_bytes: usize,
) -> io::Result<Loaded> {
    let mut input = Input::new(open_stream(disk, path)?, max_node_bytes);
    let name = path.file_name().and_then(|n| n.to_str());
    // a tool may be given a renamed file
    let zxid = zxid_of(name.unwrap_or_default(), SNAPSHOT).unwrap_or(Zxid(-1));
    read(&mut input, zxid, sink).map_err(|why| {
        let unpacked = match Compression::from_path(path) {
            Compression::None => "",
            _ => " of what it unpacks to",
        };
        invalid_data(format!("{why} (offset {}{unpacked})", input.offset()))
    })
}

/// Checks form and seals without keeping anything.
pub fn verify(disk: &dyn Disk, path: &Path) -> Result<Loaded, String> {
    load(disk, path, &mut Nothing)
}

/// Checks as [`verify`] does, but takes a node of more than `max_node_bytes` for damage.
pub fn verify_bounded(disk: &dyn Disk, path: &Path, max_node_bytes: usize) -> io::Result<Loaded> {
    load_bounded(disk, path, &mut Nothing, max_node_bytes)
}

struct Nothing;

impl ImageSink for Nothing {
    fn session(&mut self, _: i64, _: i32) {}
    fn acl(&mut self, _: i64, _: Vec<Acl<'_>>) {}
    fn node(&mut self, _: ImageNode<'_>) -> Result<(), String> {
        Ok(())
    }
    fn digest(&mut self, _: ZxidDigest) {}
}

fn read(input: &mut Input, zxid: Zxid, sink: &mut dyn ImageSink) -> io::Result<Loaded> {
    if input.peek(4)? != MAGIC {
        return Err(invalid_data("this is not a snapshot"));
    }

    // magic, version, database id
    input.peek(16)?;
    input.consume(16);
    read_sessions(input, sink)?;
    read_acls(input, sink)?;

    let (nodes, longest) = read_nodes(input, sink)?;
    verify_seal(input)?;
    let trailer = read_trailer(input)?;
    if let Some(digest) = trailer.digest.filter(|d| d.zxid > 0 && d.zxid >= zxid.0) {
        sink.digest(digest);
    }
    Ok(Loaded { zxid, nodes, longest, trailer })
}

fn read_sessions(input: &mut Input, sink: &mut dyn ImageSink) -> io::Result<()> {
    for _ in 0..input.i32()? {
        let id = input.i64()?;
        sink.session(id, input.i32()?);
    }
    Ok(())
}

fn read_acls(input: &mut Input, sink: &mut dyn ImageSink) -> io::Result<()> {
    for _ in 0..input.i32()? {
        let key = input.i64()?;
        let mut entries = Vec::new();
        for _ in 0..input.i32()? {
            entries.push((input.i32()?, input.string()?, input.string()?));
        }
        let acl = entries.iter().map(|(perms, scheme, id)| Acl::new(*perms, Id::new(scheme, id)));
        sink.acl(key, acl.collect());
    }
    Ok(())
}

fn read_nodes(input: &mut Input, sink: &mut dyn ImageSink) -> io::Result<(u64, usize)> {
    let mut count = 0;
    let mut longest = 0;
    loop {
        let path_len = peek_length(input, 0)?.unwrap_or(0);
        if path_len == 1 && input.peek(5)?[4] == b'/' {
            input.consume(5);
            return Ok((count, longest));
        }

        let data_len = peek_length(input, 4 + path_len)?;
        let whole = 4 + path_len + 4 + data_len.unwrap_or(0) + NODE_END;
        let bytes = input.peek(whole)?;
        let path = std::str::from_utf8(&bytes[4..4 + path_len])
            .map_err(|_| invalid_data("a path is not valid UTF-8"))?;
        let mut r = Reader::new(&bytes[4 + path_len..]);
        let bad_node = |_| invalid_data("a node is not whole");
        let node = ImageNode {
            path,
            data: Jute::read(&mut r).map_err(bad_node)?,
            acl: Jute::read(&mut r).map_err(bad_node)?,
            stat: StatPersisted::read(&mut r).map_err(bad_node)?,
        };
        sink.node(node).map_err(invalid_data)?;
        input.consume(whole);
        count += 1;
        longest = longest.max(data_len.unwrap_or(0));
    }
}

/// The length that stands `at` bytes on; `None` for -1.
fn peek_length(input: &mut Input, at: usize) -> io::Result<Option<usize>> {
    let mut bytes = [0; 4];
    bytes.copy_from_slice(&input.peek(at + 4)?[at..]);
    match i32::from_be_bytes(bytes) {
        -1 => Ok(None),
        n => usize::try_from(n).map(Some).map_err(|_| invalid_data("a length is negative")),
    }
}

fn verify_seal(input: &mut Input) -> io::Result<()> {
    let actual = input.checksum();
    let mut sealed = [0; 8];
    sealed.copy_from_slice(input.peek(8)?);
    let sealed = i64::from_be_bytes(sealed);
    if sealed != actual {
        return Err(invalid_data(format!("its checksum is {actual}, the seal says {sealed}")));
    }

    input.consume(8);
    match input.string()?.as_str() {
        "/" => Ok(()),
        _ => Err(invalid_data("a seal does not end with /")),
    }
}

fn read_trailer(input: &mut Input) -> io::Result<Trailer> {
    let mut trailer = Trailer::default();
    // A server that keeps no digests writes the zxid alone.
    let zxid_alone = 8 + SEAL;
    let left = input.remaining_up_to(zxid_alone + 1)?;
    if left == 0 {
        return Ok(trailer);
    }

    if left != zxid_alone {
        trailer.digest = Some(read_digest(input)?);
        verify_seal(input)?;
    }
    if input.remaining_up_to(1)? > 0 {
        trailer.last_processed = Some(Zxid(input.i64()?));
        verify_seal(input)?;
    }
    Ok(trailer)
}

fn read_digest(input: &mut Input) -> io::Result<ZxidDigest> {
    let zxid = input.i64()?;
    let version = input.i32()?;
    let digest = if version < 2 {
        let hex = input.string()?;
        i64::from_str_radix(&hex, 16).map_err(|_| invalid_data("the digest is not a number"))?
    } else {
        input.i64()?
    };
    Ok(ZxidDigest { zxid, version, digest })
}
