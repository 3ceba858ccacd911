//! Report of the server's activities, printed at SIGQUIT. What needs no lock of the core comes first.

use std::io::{self, Write};

use crate::admin::AdminState;
use crate::admin::four_letter;

pub(crate) fn write(admin: &AdminState, out: &mut dyn Write) -> io::Result<()> {
    let orders = admin.log.waiting_orders();
    match admin.log.waiting.since() {
        Some(since) => writeln!(
            out,
            "Transaction log: waits for the disk, for {} ms; {orders} orders behind it",
            since.elapsed().as_millis()
        )?,
        None => writeln!(out, "Transaction log: {orders} orders wait")?,
    }

    if let Some(peer) = admin.core.peer_status() {
        let leader = peer.leader.map_or("none".to_owned(), |id| id.to_string());
        writeln!(
            out,
            "Ensemble: server {} is {:?}, phase {:?}, leader {leader}, epoch 0x{:x}",
            peer.id, peer.state, peer.zab, peer.current_epoch
        )?;
    }
    out.write_all(four_letter::overview(admin).as_bytes())
}
