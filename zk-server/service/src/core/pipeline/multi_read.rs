//! Several reads in one request; each has its own result or error (Java: `OpCode.multiRead`).

use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::multi::{MultiHeader, next_header};
use proto::zk::request::PathWatchRequest;
use proto::zk::{ErrorCode, OpCode};

use super::reads::{Failed, Read, write_children};
use super::reply;

pub(super) fn multi_read(read: &mut Read<'_>, r: &mut Reader<'_>) -> Result<(), Failed> {
    let settings = read.settings;
    let mut asked = Vec::new();
    while let Some(header) = next_header(r)? {
        if asked.len() == settings.multi_read_max_ops {
            return Err(ErrorCode::BadArguments.into());
        }
        match OpCode::from_code(header.op) {
            Some(op @ (OpCode::GetData | OpCode::GetChildren)) => {
                // Watches are not set here: Java drops the flag.
                let PathWatchRequest { path, .. } = Jute::read(r)?;
                asked.push((op, path));
            }
            _ => return Err(ErrorCode::MarshallingError.into()),
        }
    }

    let start = read.out.len();
    let header = read.header;
    reply::write_frame(read.out, header, |_| {});

    for (op, path) in asked {
        answer_op(read, op, path);
        // A request of a few bytes a path could ask for gigabytes.
        if read.out.len() - start + read.looked_at.get() > settings.multi_read_max_bytes {
            return Err(ErrorCode::BadArguments.into());
        }
    }

    MultiHeader::END.write(read.out);
    let len = (read.out.len() - start - 4) as u32;
    read.out[start..start + 4].copy_from_slice(&len.to_be_bytes());
    Ok(())
}

fn answer_op(read: &mut Read<'_>, op: OpCode, path: &str) {
    let found = if op == OpCode::GetChildren {
        read.find_readable(path).map(|(id, _)| id)
    } else {
        read.find_with_data(path)
    };
    let header = |op: OpCode, err| MultiHeader { op: op.code(), done: false, err };
    match found {
        Err(err) => {
            header(OpCode::Error, err.code()).write(read.out);
            err.code().write(read.out);
        }
        Ok(id) => {
            header(op, 0).write(read.out);
            if op == OpCode::GetChildren {
                let names = write_children(read.tree, id, read.out);
                read.namespaces.record_read(path, names);
            } else {
                let node = read.tree.node(id);
                read.namespaces.record_read(path, node.data_len());
                node.data().write(read.out);
                read.tree.stat(node).write(read.out);
            }
        }
    }
}
