//! Text that is not UTF-8, as clients send it whose system has another encoding.

use proto::zk::OpCode::*;
use proto::zk::acl::{Acl, Id, perms};

use super::{GUEST, MAIN, PERSISTENT, SEQUENTIAL, TTL, WATCHER, each, make, one};
use crate::zk::oracle::step::{Acls, Connect, Request as R, Step};

/// Stands in a request where the wrong bytes go.
const HERE: &str = "???";

/// An invalid byte; a sequence without its second byte; an overlong form; half of a surrogate pair; three bytes of four.
const WRONG: [&[u8; 3]; 5] =
    [b"a\xffb", b"\xc3(\xe9", b"\xe0\x80\xaf", b"\xed\xa0\xbd", b"\xf0\x9f\x98"];

fn wrong(mut request: R, bytes: &[u8; 3]) -> R {
    let mut at = 0;
    while let Some(rest) = request.body.get_mut(at..at + HERE.len()) {
        if rest == HERE.as_bytes() {
            rest.copy_from_slice(bytes);
        }
        at += 1;
    }
    request
}

pub(super) fn not_utf8() -> Vec<Step> {
    let open = Acls::Open;
    let path = "/text/???";
    let of = |scheme, id| vec![Acl::OPEN, Acl::new(perms::READ, Id::new(scheme, id))];
    let requests = [
        R::path(Sync, path),
        make(path),
        R::create(Create2, path, None, open, SEQUENTIAL),
        R::create_ttl(path, None, open, TTL, 1_000_000),
        R::set(path, None, -1),
        R::set_acl(path, open, -1),
        R::delete(path, -1),
        R::read(Exists, path, true),
        R::read(GetData, path, true),
        R::read(GetChildren, path, false),
        R::read(GetChildren2, path, false),
        R::path(GetAcl, path),
        R::path(GetAllChildrenNumber, path),
        R::path(GetEphemerals, path),
        R::add_watch(path, 0),
        R::watches(CheckWatches, path, 3),
        R::watches(RemoveWatches, path, 3),
        R::set_watches(0, [vec![path, "/text", path], vec![path], vec![path]]),
        R::set_watches2(0, [vec![path], vec![path], vec![], vec![path], vec![path]]),
        R::multi(Multi, &[make("/text/m"), R::check(path, -1)]),
        R::multi(Multi, &[R::create(Create, path, None, open, PERSISTENT)]),
        R::multi(MultiRead, &[R::read(GetData, path, false), R::read(GetData, "/text", false)]),
        R::set_acl_list("/text", of("???", "x")),
        R::set_acl_list("/text", of("ip", "???")),
        R::set_acl_list("/text", of("digest", "j???rg:x???")),
        R::path(GetAcl, "/text"),
        R::reconfig(HERE, -1),
    ];
    let mut steps = vec![one(MAIN, make("/text"))];
    for bytes in WRONG {
        steps.extend(each(
            WATCHER,
            requests.iter().map(|request| wrong(request.clone(), bytes)).collect(),
        ));
        steps.push(one(GUEST, wrong(R::auth(HERE, Some(b"")), bytes)));
        steps.push(Step::Connect { slot: GUEST, how: Connect::Resume { timeout: 1_300_000 } });
    }
    steps
}
