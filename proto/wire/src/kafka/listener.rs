//! The syntax of a listener, `NAME://host:port`. The broker checks the parts, and the tools take them as they are written.

use crate::host_port::HostPort;
use crate::java::text::is_word;

/// Returns the name, the host and the port. An IPv6 address keeps its brackets.
pub fn split_listener(listener: &str) -> Option<(&str, &str, &str)> {
    let (name, address) = listener.split_once("://")?;
    let HostPort { host, port } = HostPort::parse(address);
    Some((name, host, port?))
}

/// Returns the parts of each listener in a list. Leaves out entries of another form.
pub fn split_listeners(list: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    list.split(',').map(str::trim).filter_map(split_listener)
}

/// Returns the `host:port` of a listener, whose name may be missing.
pub fn address_of(listener: &str) -> &str {
    listener.rsplit_once("://").map_or(listener, |(_, address)| address)
}

/// Returns a listener's protocol in the value of `listener.security.protocol.map`, or else its name.
pub fn protocol_of<'a>(name: &'a str, map: Option<&'a str>) -> &'a str {
    let mut pairs = map.unwrap_or_default().split(',').filter_map(|pair| pair.split_once(':'));
    pairs.find(|(known, _)| is_word(known.trim(), name)).map_or(name, |(_, it)| it.trim())
}
