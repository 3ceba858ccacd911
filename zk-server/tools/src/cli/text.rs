//! Values as Java prints them: Stats and dates (`StatPrinter`, `Date.toString`), events
//! (`WatchedEvent.toString`), hex dumps (Netty's `ByteBufUtil.prettyHexDump`).

use std::fmt::Write;

use proto::java::config_lint::{Unit, intended_number};
use proto::zk::stat::Stat;
use proto::zk::watch::EventType;
use proto_client::zk_client::ZkEvent;
use proto_runtime::format::local_time::LocalTime;

/// The lines of a Stat.
pub(super) fn format_stat(stat: &Stat) -> String {
    format!(
        "cZxid = 0x{:x}\nctime = {}\nmZxid = 0x{:x}\nmtime = {}\npZxid = 0x{:x}\ncversion = {}\n\
         dataVersion = {}\naclVersion = {}\nephemeralOwner = 0x{:x}\ndataLength = {}\n\
         numChildren = {}",
        stat.czxid,
        LocalTime::from_millis(stat.ctime).java_date(),
        stat.mzxid,
        LocalTime::from_millis(stat.mtime).java_date(),
        stat.pzxid,
        stat.cversion,
        stat.version,
        stat.aversion,
        stat.ephemeral_owner,
        stat.data_length,
        stat.num_children,
    )
}

fn event_name(event: EventType) -> &'static str {
    match event {
        EventType::NodeCreated => "NodeCreated",
        EventType::NodeDeleted => "NodeDeleted",
        EventType::NodeDataChanged => "NodeDataChanged",
        EventType::NodeChildrenChanged => "NodeChildrenChanged",
        EventType::DataWatchRemoved => "DataWatchRemoved",
        EventType::ChildWatchRemoved => "ChildWatchRemoved",
        EventType::PersistentWatchRemoved => "PersistentWatchRemoved",
    }
}

/// Formats an event as a watcher prints it, without the last line end.
pub(super) fn format_event(event: &ZkEvent) -> String {
    let (state, kind, path, zxid) = match event {
        ZkEvent::State(state) => (state.java_name(), "None", "null", -1),
        ZkEvent::Watch(w) => (w.state.java_name(), event_name(w.event), w.path.as_str(), w.zxid),
    };
    format!("\nWATCHER::\n\nWatchedEvent state:{state} type:{kind} path:{path} zxid: {zxid}")
}

/// Suggests a number for text that cannot be parsed, where that is clear; Java's message precedes it.
pub(super) fn number_hint(text: &str, unit: Unit) -> String {
    let number = intended_number(text, unit);
    number.map_or_else(String::new, |number| format!(" (write {number} for {text})"))
}

/// Bytes as UTF-8, with U+FFFD for what is not.
pub(super) fn lossy_text(data: Option<&[u8]>) -> String {
    String::from_utf8_lossy(data.unwrap_or(b"null")).into_owned()
}

/// Sixteen bytes a line, in hex and as text; nothing for no bytes.
pub(super) fn hex_dump(data: &[u8]) -> String {
    if data.is_empty() {
        return String::new();
    }

    let rule = "+--------+-------------------------------------------------+----------------+";
    let mut text = format!(
        "         +-------------------------------------------------+\n         \
         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |\n{rule}"
    );
    for (row, bytes) in data.chunks(16).enumerate() {
        let hex: String = bytes.iter().map(|b| format!(" {b:02x}")).collect();
        let shown = |&b: &u8| {
            if (0x20..0x7f).contains(&b) { char::from(b) } else { '.' }
        };
        let ascii: String = bytes.iter().map(shown).collect();
        // Writing to a string does not fail.
        let _ = write!(text, "\n|{:08x}|{hex:<48} |{ascii:<16}|", row * 16);
    }

    text.push('\n');
    text.push_str(rule);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_with_a_unit_gets_the_one_to_write() {
        assert_eq!(number_hint("1e3", Unit::None), " (write 1000 for 1e3)");
        assert_eq!(number_hint("7d", Unit::Time(1.0)), " (write 604800000 for 7d)");
        assert_eq!(number_hint("x", Unit::None), "");
    }

    #[test]
    fn hex_dumps_read_as_nettys() {
        assert_eq!(
            hex_dump(b"b"),
            "         +-------------------------------------------------+\n         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |\n+--------+-------------------------------------------------+----------------+\n|00000000| 62                                              |b               |\n+--------+-------------------------------------------------+----------------+"
        );
        assert_eq!(hex_dump(b""), "");
    }
}
