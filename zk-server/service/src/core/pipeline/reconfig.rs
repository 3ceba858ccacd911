//! The next configuration of the ensemble, from what a client asks for (Java: `reconfig` in
//! `PrepRequestProcessor`). Checks run in Java's order and give Java's codes.

use std::net::IpAddr;

use proto::java::properties::Place;
use proto::jute::Jute;
use proto::zk::ErrorCode;
use proto::zk::acl::perms;
use proto::zk::request::ReconfigRequest;
use proto::zk::stat::StatPersisted;

use super::prep::{Checked, Prep};
use crate::config::{QuorumConfig, QuorumServer, find_shared_addresses};
use crate::core::settings::Settings;
use crate::core::views::Views;
use crate::ids::Zxid;
use crate::quorum::View;

const CONFIG: &str = "/zookeeper/config";

/// Servers that a request may name. They are compared pairwise while no client is served, even if the sender may not
/// reconfigure: Java reports an invalid list before a missing permission.
const MAX_SERVERS: usize = 255;

impl Views {
    /// The configuration that the request leads to, should it be committed as `zxid`. `why` is the reason for
    /// the operator, where the code alone does not give it.
    fn next_config(
        &self,
        request: &ReconfigRequest<'_>,
        settings: &Settings,
        zxid: i64,
        why: &mut Option<String>,
    ) -> Checked<QuorumConfig> {
        if self.seen.version() != self.active.version() {
            return Err(ErrorCode::ReconfigInProgress);
        }

        let from = request.cur_config_id;
        if from != -1 && Zxid(from) != self.seen.version() {
            return Err(ErrorCode::BadVersion);
        }

        let lists = [request.joining_servers, request.leaving_servers, request.new_members];
        let entries = lists.into_iter().flatten().flat_map(|l| l.split([',', '\n']));
        if entries.count() > MAX_SERVERS {
            *why = Some(format!(
                "a request names {MAX_SERVERS} servers at most: ask for the rest in another"
            ));
            return Err(ErrorCode::BadArguments);
        }

        let mut next = match request.new_members {
            Some(members) => parse_members(members, settings)?,
            None => self.apply_incremental(request, settings.multi_address, why)?,
        };
        if let Some(twice) = find_shared_address(&next, self.seen.config()) {
            *why = Some(twice);
            return Err(ErrorCode::BadArguments);
        }

        next.version = zxid;
        let least = if settings.standalone_enabled { 2 } else { 1 };
        if next.voter_count() < least {
            return Err(ErrorCode::BadArguments);
        }

        let view = View::new(next.clone());
        let mut ids = self.synced.clone();
        ids.insert(settings.server_id);
        if !view.is_quorum(&ids) {
            return Err(ErrorCode::NewConfigNoQuorum);
        }
        Ok(next)
    }

    /// The last configuration, without the leaving servers and with the joining ones.
    fn apply_incremental(
        &self,
        request: &ReconfigRequest<'_>,
        multi_address: bool,
        why: &mut Option<String>,
    ) -> Checked<QuorumConfig> {
        let mut next = self.seen.config().clone();
        if next.hierarchical {
            return Err(ErrorCode::BadArguments);
        }

        for id in list(request.leaving_servers) {
            let id: i64 = id.parse().map_err(|_| ErrorCode::MarshallingError)?;
            next.servers.retain(|server| server.id != id);
        }

        for line in list(request.joining_servers) {
            let mut parts = line.split('=').map(str::trim).filter(|part| !part.is_empty());
            let (Some(key), Some(text), None) = (parts.next(), parts.next(), parts.next()) else {
                return Err(ErrorCode::BadArguments);
            };

            let id = key.rsplit('.').next().unwrap_or_default();
            let id: i64 = id.parse().map_err(|_| ErrorCode::MarshallingError)?;
            let place = Place { source: "reconfig".into(), line: 1 };
            let server = QuorumServer::parse(id, text, &place, multi_address)
                .map_err(|_| ErrorCode::BadArguments)?;
            if server.client.is_none() && server.secure_client.is_none() {
                return Err(ErrorCode::BadArguments);
            }

            next.servers.retain(|other| other.id != id);
            let mut others = next.servers.iter();
            if let Some(other) = others.find(|other| share_an_address(&server, other)) {
                *why = Some(format!(
                    "server.{id} would have an address of server.{}: correct the line server.{id}",
                    other.id
                ));
                return Err(ErrorCode::BadArguments);
            }
            next.servers.push(server);
        }

        next.servers.sort_by_key(|server| server.id);
        Ok(next)
    }
}

/// A list of all members, one a line or with commas between them.
fn parse_members(members: &str, settings: &Settings) -> Checked<QuorumConfig> {
    let lines = members.replace(',', "\n");
    let config = QuorumConfig::from_text("reconfig", lines.as_bytes(), settings.multi_address)
        .map_err(|_| ErrorCode::BadArguments)?;
    // Java takes these for requests that it cannot read.
    let unreadable = match config.voter_count() {
        0 => !settings.standalone_enabled || config.observer_count() > 0,
        1 => settings.standalone_enabled && config.observer_count() > 0,
        _ => false,
    };
    if unreadable {
        return Err(ErrorCode::MarshallingError);
    }
    Ok(config)
}

fn list(text: Option<&str>) -> impl Iterator<Item = &str> {
    let entries = text.unwrap_or_default().split(',').map(str::trim);
    entries.filter(|entry| !entry.is_empty())
}

/// Describes two servers of `next` that would listen at one address. Unlike Java's check, this covers loopback addresses and
/// complete lists of members. A pair that `last` already has is allowed, so that servers can be removed one by one.
fn find_shared_address(next: &QuorumConfig, last: &QuorumConfig) -> Option<String> {
    let known = |server: &QuorumServer| last.server(server.id).is_some_and(|old| old == server);
    let mut all = find_shared_addresses(next).into_iter();
    let twice = all.find(|twice| !known(twice.server) || !known(twice.other))?;
    Some(format!(
        "server.{} and server.{} would both have {}:{}: two servers cannot listen at one address",
        twice.other.id, twice.server.id, twice.host, twice.port
    ))
}

/// Java's check of servers that join. Names are compared as they stand; loopback and wildcard addresses
/// mean another machine each.
fn share_an_address(one: &QuorumServer, other: &QuorumServer) -> bool {
    let theirs: Vec<_> = host_ports(other).collect();
    host_ports(one).any(|(host, port)| {
        theirs.iter().any(|&(their, at)| at == port && their.eq_ignore_ascii_case(host))
    })
}

fn host_ports(server: &QuorumServer) -> impl Iterator<Item = (&str, u16)> {
    let quorum = server
        .addresses
        .iter()
        .flat_map(|(host, data, election)| [(host.as_str(), *data), (host.as_str(), *election)]);
    let client = [&server.client, &server.secure_client]
        .into_iter()
        .flatten()
        .map(|(host, port)| (host.as_str(), *port));
    quorum.chain(client).filter(|(host, _)| !is_special(host))
}

fn is_special(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

impl Prep<'_> {
    pub(super) fn reconfig(&mut self, request: &ReconfigRequest<'_>, out: &mut Vec<u8>) -> Checked {
        if !self.settings.reconfig_enabled {
            return Err(ErrorCode::ReconfigDisabled);
        }

        self.allowed.any?;
        // A server alone has none.
        let views = self.views.ok_or(ErrorCode::Unimplemented)?;
        let why = &mut self.reconfig_refused;
        let next = views.next_config(request, self.settings, self.at.zxid, why)?;
        let mut node = self.find(CONFIG)?;
        self.check_acl(&node, perms::WRITE)?;

        let text = next.to_string();
        let data = Some(text.as_bytes());
        CONFIG.write(out);
        data.write(out);
        (-1i32).write(out);
        self.check_record_size(out)?;
        node.stat =
            StatPersisted { version: -1, mtime: self.at.time, mzxid: self.at.zxid, ..node.stat };
        node.crc.prefix = self.tree.prefix_crc(CONFIG, data);
        node.data_len = text.len();
        self.record_change(CONFIG, node);
        self.next_view = Some(View::new(next));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ServerId;

    #[test]
    fn two_servers_get_no_address_in_common() {
        let line = |id: i64, port: u16| {
            let election = port + 1;
            let client = port + 2;
            format!("server.{id}=127.0.0.1:{port}:{election}:participant;127.0.0.1:{client}")
        };
        let views = |lines: &[String]| {
            let text = lines.join("\n");
            let config = QuorumConfig::from_text("test", text.as_bytes(), false).unwrap();
            let view = View::new(config);
            Views { active: view.clone(), seen: view, synced: (1..=4).map(ServerId).collect() }
        };
        let settings = Settings::default();
        let next = |views: &Views, join: Option<&str>, leave: Option<&str>, all: Option<&str>| {
            let request = ReconfigRequest {
                joining_servers: join,
                leaving_servers: leave,
                new_members: all,
                cur_config_id: -1,
            };
            let mut why = None;
            let next = views.next_config(&request, &settings, 9, &mut why);
            (next.map(|config| config.servers.len()), why)
        };
        let good = views(&[line(1, 10), line(2, 20), line(3, 30)]);
        assert_eq!(next(&good, Some(&line(4, 40)), None, None), (Ok(4), None));
        let reason = "server.2 and server.4 would both have 127.0.0.1:20: two servers cannot listen at one \
                    address";
        let refused = (Err(ErrorCode::BadArguments), Some(reason.to_owned()));
        assert_eq!(next(&good, Some(&line(4, 20)), None, None), refused);
        let all = [line(1, 10), line(2, 20), line(4, 20)].join(",");
        assert_eq!(next(&good, None, None, Some(&all)), refused);
        // Thousands of servers would stall all clients.
        let many: Vec<_> = (5..300).map(|id| line(id, 10 * id as u16)).collect();
        let many = Some(many.join(","));
        for (join, all) in [(&many, &None), (&None, &many)] {
            let (answer, why) = next(&good, join.as_deref(), None, all.as_deref());
            assert_eq!(answer, Err(ErrorCode::BadArguments));
            assert!(why.unwrap().contains("255 servers at most"));
        }
        // Two that change places.
        let changed = [line(1, 20), line(2, 10)].join(",");
        assert_eq!(next(&good, Some(&changed), None, None), (Ok(3), None));
        let other = line(4, 50).replace("127.0.0.1", "a");
        let there = views(&[line(1, 10), line(2, 20), other.clone()]);
        let (answer, why) = next(&there, Some(&other.replace("server.4", "server.5")), None, None);
        assert_eq!(answer, Err(ErrorCode::BadArguments));
        assert!(why.unwrap().starts_with("server.5 would have an address of server.4"));
        // What Java has committed can be mended step by step.
        let bad = views(&[line(1, 10), line(2, 20), line(3, 20), line(4, 20)]);
        assert_eq!(next(&bad, None, Some("4"), None), (Ok(3), None));
    }
}
