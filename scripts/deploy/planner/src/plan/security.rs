//! The stages of the move to TLS and ACLs, and the authorities that the machines trust.

use proto::kafka::listener::protocol_of;

use super::Preparation;
use super::layout::{Layout, find_first_member};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Machine, Part, SERVICES, Service};
use crate::settings::{PROTECTED_ROOTS_KEY, Settings, is_loopback, join_address};

pub(super) const REVOCATIONS_KEY: &str = "ssl.crl.location";

/// A server of one stage works with those of the stage before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Plain,
    /// All servers also accept TLS, and ACLs are only logged.
    Accepts,
    /// The servers connect to each other with TLS.
    Uses,
    /// The ports without TLS are closed, ACLs are enforced, and Kafka's znodes are protected.
    Closed,
}

pub(super) const STAGES: [(Stage, &str); 3] = [
    (Stage::Accepts, "accept TLS too"),
    (Stage::Uses, "use TLS between the servers"),
    (Stage::Closed, "close the ports without TLS, and enforce ACLs"),
];

/// The relation of a server to the authority in the folder `keys`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trust {
    Missing,
    /// The server trusts a former authority too.
    Shared,
    Sole,
}

/// The error is a key of a setup that `deploy.sh` has not made.
pub(super) fn read_stage(service: Service, settings: &Settings) -> Result<Stage, &str> {
    let store = service.pick("ssl.quorum.keyStore.location", "ssl.keystore.location");
    let is_ours = settings.has(store, &service.tls_file("server.pem"))
        && (service == ZooKeeper || settings.get("authorizer.class.name").is_some());
    if !is_ours {
        let own = settings.0.iter().find(|(key, value)| is_own_setup(service, key, value));
        return own.map_or(Ok(Stage::Plain), |(key, _)| Err(key));
    }

    if service == ZooKeeper {
        return Ok(
            match (settings.has("sslQuorum", "true"), settings.has("portUnification", "true")) {
                (false, _) => Stage::Accepts,
                (true, true) => Stage::Uses,
                (true, false) => Stage::Closed,
            },
        );
    }

    let uses_tls = settings.has("security.inter.broker.protocol", "SSL");
    match (
        settings.plain_listener().is_some(),
        settings.has("authorizer.dry.run", "true"),
        uses_tls,
    ) {
        (true, true, false) => Ok(Stage::Accepts),
        (true, true, true) => Ok(Stage::Uses),
        (false, false, true) => Ok(Stage::Closed),
        _ => Err("listeners"),
    }
}

fn is_own_setup(service: Service, key: &str, value: &str) -> bool {
    let begins = |starts: &[&str]| starts.iter().any(|start| key.starts_with(start));
    match service {
        ZooKeeper => {
            begins(&["ssl", "secureClientPort", "dynamicConfigFile"])
                || (begins(&["server."]) && value.contains(';'))
        }
        Kafka if key == "listeners" => {
            value.contains(',') || !value.starts_with("PLAINTEXT:") || value.ends_with(":9093")
        }
        Kafka => {
            begins(&["ssl.", "zookeeper.ssl.", "sasl.", "authorizer.", "listener."])
                || key.ends_with("listener.name")
        }
    }
}

pub(super) fn principal(name: &str) -> String {
    format!("User:CN={name}")
}

/// Adds the lines that only Apache's server needs for TLS. Earlier versions of `deploy.sh` did not write them.
pub(super) fn add_lines_for_apache(settings: &mut Settings) {
    settings.set("serverCnxnFactory", "org.apache.zookeeper.server.NettyServerCnxnFactory");
    // By default, Apache's ZooKeeper 3.9 accepts only TLS 1.3, and Apache's Kafka 3.9 offers it only TLS 1.2.
    if settings.get("ssl.protocol").is_none() {
        settings.set_default("ssl.enabledProtocols", "TLSv1.3,TLSv1.2");
    }
}

fn secure_zookeeper(stage: Stage, settings: &mut Settings) {
    settings.set("secureClientPort", "2281");
    add_lines_for_apache(settings);
    for prefix in ["ssl", "ssl.quorum"] {
        settings.set(&format!("{prefix}.keyStore.location"), ZooKeeper.tls_file("server.pem"));
        settings.set(&format!("{prefix}.trustStore.location"), ZooKeeper.tls_file("authority.pem"));
    }

    settings.set("portUnification", "true");
    if stage >= Stage::Uses {
        settings.set("sslQuorum", "true");
    }

    if stage == Stage::Closed {
        settings.remove("portUnification");
        settings.set("clientPortAddress", "127.0.0.1");
        settings.set("admin.serverAddress", "127.0.0.1");
    }
}

fn set_stores(prefix: &str, settings: &mut Settings) {
    for (store, file) in [("keystore", "server.pem"), ("truststore", "authority.pem")] {
        settings.set(&format!("{prefix}.{store}.type"), "PEM");
        settings.set(&format!("{prefix}.{store}.location"), Kafka.tls_file(file));
    }
}

impl Preparation {
    /// Secures a new cluster unless the user has chosen an open one. An older script has no option for that choice.
    pub(super) fn secure_new_cluster(&mut self) {
        // A cluster whose data the user has removed keeps its files, and its clients keep their settings.
        let was_open = |machine: &Machine| {
            let broker = &machine.facts.kafka;
            broker.was_started && read_stage(Kafka, &broker.settings) == Ok(Stage::Plain)
        };
        let is_rebuilt = !self.options.is_new_cluster && self.machines.iter().any(was_open);

        let is_new = find_first_member(&self.machines).is_none() && !is_rebuilt;
        if is_new && self.options.knows_safe_defaults && !self.options.is_open {
            self.options.is_secure = true;
        }
    }
}

impl Layout<'_> {
    pub(super) fn stage(&self, n: usize, service: Service) -> Stage {
        read_stage(service, self.settings(n, service)).unwrap_or(Stage::Plain)
    }

    pub(super) fn servers(&self) -> impl Iterator<Item = (usize, Service)> {
        self.remaining().into_iter().flat_map(|n| SERVICES.map(|service| (n, service)))
    }

    pub(super) fn has_tls(&self) -> bool {
        self.servers().any(|(n, service)| self.stage(n, service) != Stage::Plain)
    }

    /// Returns the stage that all servers have reached. A new cluster begins with the last one.
    pub(super) fn first_stage(&self) -> Stage {
        let existing = self.servers().filter(|(n, service)| !self.is_new(*n, *service));
        let new =
            if self.options.is_secure || self.has_tls() { Stage::Closed } else { Stage::Plain };
        existing.map(|(n, service)| self.stage(n, service)).min().unwrap_or(new)
    }

    pub(super) fn uses_keys(&self) -> bool {
        let is_growing = self.all().any(|n| self.part(n) == Part::Joins);
        self.options.is_secure
            || self.options.removed_client.is_some()
            || (self.has_tls() && (self.has_new_server() || is_growing))
    }

    pub(super) fn uses_revocations(&self) -> bool {
        let file = Kafka.tls_file("revoked.pem");
        self.options.removed_client.is_some()
            || self.all().any(|n| self.settings(n, Kafka).has(REVOCATIONS_KEY, &file))
    }

    fn trust(&self, n: usize, service: Service) -> Trust {
        let trusts = &self.server(n, service).trusts;
        let authority = &self.options.authority;
        match trusts.strip_prefix(authority) {
            _ if self.stage(n, service) == Stage::Plain => Trust::Sole,
            _ if authority.is_empty() || !trusts.contains(authority) => Trust::Missing,
            Some(rest) if rest.is_empty() || rest == self.options.users_authority => Trust::Sole,
            _ => Trust::Shared,
        }
    }

    pub(super) fn least_trust(&self) -> Trust {
        self.servers().map(|(n, service)| self.trust(n, service)).min().unwrap_or(Trust::Sole)
    }

    /// True if the authority changes in phases. A cluster that is down can change it at once.
    pub(super) fn rotates_authority(&self) -> bool {
        let is_down = self.machines.iter().all(|machine| !machine.facts.is_serving);
        self.options.is_secure
            && self.least_trust() != Trust::Sole
            && !(is_down && self.options.drops_authority)
    }

    pub(super) fn add_super_users(&self, settings: &mut Settings) {
        for user in self.remaining().into_iter().map(|n| principal(self.name(n))) {
            if !settings.super_users().any(|known| known == user) {
                let users = Vec::from_iter(settings.super_users().chain([user.as_str()]));
                settings.set("super.users", users.join(";"));
            }
        }
    }

    /// Returns a machine whose secured broker has no certificate for ZooKeeper. The stages give one to any other broker.
    fn find_anonymous_broker(&self) -> Option<usize> {
        self.remaining().into_iter().find(|n| {
            self.stage(*n, Kafka) == Stage::Closed
                && !self.settings(*n, Kafka).has_certificate_for_zookeeper()
        })
    }

    /// Adds the brokers' chroot to the protected ones, unless that would lock a broker out. All brokers must be past
    /// [`Stage::Accepts`].
    pub(super) fn protect_znodes(&self, zookeeper: &mut Settings) {
        if self.find_anonymous_broker().is_some() {
            return;
        }

        let broker = self.donors(Kafka).first().copied().unwrap_or(0);
        let root = match self.settings(broker, Kafka).chroot() {
            "" => "/",
            chroot => chroot,
        };

        // The user may have listed the chroots of further clusters.
        let roots = match zookeeper.get(PROTECTED_ROOTS_KEY) {
            Some(roots) if roots.split(',').any(|listed| listed.trim() == root) => return,
            Some(roots) => format!("{roots},{root}"),
            None => root.to_owned(),
        };
        zookeeper.set(PROTECTED_ROOTS_KEY, roots);
    }

    /// Raises the settings to a stage, unless they have reached it.
    pub(super) fn secure(&self, n: usize, service: Service, stage: Stage, settings: &mut Settings) {
        let former = settings.clone();
        let Some(reached) = read_stage(service, &former).ok().filter(|reached| *reached < stage)
        else {
            return;
        };
        if service == ZooKeeper {
            secure_zookeeper(stage, settings);
            if stage == Stage::Closed {
                self.protect_znodes(settings);
            }
            return;
        }

        let (host, port) = former.plain_listener().unwrap_or(("", "9092"));
        let tls = join_address(former.tls_address(self.name(n)));
        if stage == Stage::Closed {
            settings.set_listeners("listeners", format!("SSL://{host}:9093"));
            settings.set_listeners("advertised.listeners", format!("SSL://{tls}"));
            settings.remove("authorizer.dry.run");
            settings.remove("allow.everyone.if.no.acl.found");
        } else {
            // A broker without advertised.listeners keeps the name that its clients use.
            let plain = join_address(
                former.plain_advertised().unwrap_or((host.trim_start_matches("0.0.0.0"), port)),
            );
            settings
                .set_listeners("listeners", format!("PLAINTEXT://{host}:{port},SSL://{host}:9093"));
            settings
                .set_listeners("advertised.listeners", format!("PLAINTEXT://{plain},SSL://{tls}"));
            settings.set("authorizer.dry.run", "true");
        }

        if reached == Stage::Plain {
            set_stores("ssl", settings);
            settings.set("ssl.client.auth", "required");
            settings.set("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer");
            settings.set("super.users", principal("client"));
            self.add_super_users(settings);
        }

        if stage >= Stage::Uses {
            set_stores("zookeeper.ssl", settings);
            settings.set("security.inter.broker.protocol", "SSL");
            settings.set("zookeeper.connect", self.zookeeper_connect(true, former.chroot()));
            settings
                .set("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
            settings.set("zookeeper.ssl.client.enable", "true");
        }
    }

    /// The last stage keeps the listeners that the user has added. One without TLS would stay open.
    fn check_open_listeners(&mut self, n: usize) {
        if self.stage(n, Kafka) == Stage::Plain {
            return;
        }

        let settings = self.settings(n, Kafka);
        let map = settings.get("listener.security.protocol.map");
        let open = settings.added_listeners("listeners").into_iter().find(|(name, host, _)| {
            !is_loopback(host) && !protocol_of(name, map).to_ascii_uppercase().ends_with("SSL")
        });
        if let Some((name, ..)) = open {
            let problem = format!(
                "the listener {name} has no TLS, and --secure does not close it. Remove it, or give it TLS"
            );
            self.refuse(n, problem);
        }
    }

    pub(super) fn check_open(&mut self) {
        let secured = self.servers().find(|(n, service)| self.stage(*n, *service) != Stage::Plain);
        let Some((n, service)) = secured.filter(|_| self.options.is_open) else { return };

        let config = &self.server(n, service).layout.config;
        self.refuse(n, format!(
            "{config} is that of a secured cluster, and --open does not turn TLS and ACLs off. Leave out --open"
        ));
    }

    pub(super) fn note_access(&mut self) {
        if self.options.is_secure {
            self.notes.push("The cluster gets TLS and ACLs, so each client needs a certificate. --open founds one without them.".into());
        }
    }

    pub(super) fn check_security(&mut self) {
        let own = self.servers().find_map(|(n, service)| {
            let key = read_stage(service, self.settings(n, service)).err()?;
            Some((n, format!("{} has {key}", self.server(n, service).layout.config)))
        });
        match own {
            Some((n, own)) if self.options.is_secure && self.first_member.is_none() => self.refuse(n, format!(
                "{own}, so deploy.sh cannot secure this new cluster. Remove that line. To use only your own lines, \
                 run this with --open, and without --secure"
            )),
            Some((n, own)) if self.options.is_secure => self.refuse(n, format!(
                "{own}, which --secure does not change. Follow docs/reference/tls.md and docs/reference/acls.md, or leave out --secure"
            )),
            Some((n, own)) if self.is_resized() => self.refuse(n, format!(
                "{own}, so deploy.sh cannot change the members. Follow \"Add and remove members\" in docs/reference/zookeeper.md"
            )),
            Some((n, own)) if self.first_member.is_some() && self.has_new_server() => self.refuse(n, format!(
                "{own}, which deploy.sh cannot repeat on a new machine. Copy both configuration files and the keys there"
            )),
            _ if self.uses_keys() => self.remaining().into_iter().for_each(|n| self.check_keys(n)),
            _ => {}
        }

        if self.options.is_secure && self.first_stage() != Stage::Closed {
            self.remaining().into_iter().for_each(|n| self.check_open_listeners(n));
            let mut ids = self.cluster.into_iter().flat_map(|cluster| cluster.brokers.keys());
            if let Some(id) = ids.find(|id| !self.broker_ids.contains(&Some(**id))) {
                self.problems.push(format!("broker {id} runs on another machine, so --secure would cut it off. Follow docs/reference/tls.md"));
            }
        }

        if let Some(n) = self.find_anonymous_broker().filter(|_| self.options.is_secure) {
            self.notes.push(format!(
                "{}: its broker shows no certificate to ZooKeeper, so this run does not set {PROTECTED_ROOTS_KEY}. \
                 See \"The broker\" in docs/reference/tls.md.",
                self.name(n)
            ));
        }

        let is_stuck = |n: usize| {
            self.server(n, ZooKeeper).runs.is_some() && !self.machines[n].facts.is_serving
        };
        if self.has_tls() && !self.uses_keys() && self.all().all(is_stuck) {
            self.notes.push("All ZooKeeper servers run, and none serves. If their certificates have expired, add --secure.".into());
        }
        if self.rotates_authority() && (self.options.adds_authority || self.options.drops_authority)
        {
            self.check_rotation();
        }
        if let Some(client) = &self.options.removed_client {
            self.check_removed_client(&principal(client));
        }
    }

    /// Another authority, or a certificate for another name, would lock the machine out.
    fn check_keys(&mut self, n: usize) {
        let name = self.name(n);
        let options = self.options;
        let keys = &self.options.keys;
        let broker = self.settings(n, Kafka);
        let problem = match self.trust(n, ZooKeeper).min(self.trust(n, Kafka)) {
            _ if name == "client" || name == "users" => {
                format!("is the name of a folder in {keys}. Use another name of that machine")
            }
            Trust::Missing if !options.adds_authority => format!(
                "trusts another authority than that in {keys}, or that folder is missing. Name the folder that secured this cluster with --keys. \
                 If that folder is lost, use --secure --new-authority"
            ),
            Trust::Shared if !options.adds_authority && !options.drops_authority => format!(
                "trusts another authority in addition to those in {keys}. End that change with --secure --drop-old-authority"
            ),
            _ if self.stage(n, Kafka) != Stage::Plain
                && !broker.super_users().any(|user| user == principal(name)) =>
            {
                format!(
                    "was secured under another name. Use the names of super.users: {}",
                    broker.get("super.users").unwrap_or_default()
                )
            }
            _ => return,
        };
        self.problems.push(format!("{name} {problem}"));
    }

    fn check_rotation(&mut self) {
        if self.has_new_server() || self.first_stage() == Stage::Plain {
            self.problems.push(
                "a server without a certificate cannot join while the authority changes. Stop both servers on all machines, \
                 and use --new-authority together with --drop-old-authority".into(),
            );
        }
        self.notes.push(String::from(if self.options.drops_authority {
"Each client needs files that add-client.sh has made with the new authority. All other clients are cut off."
} else {
"Next, run add-client.sh for each client, and give it the new files. Then run this with --secure --drop-old-authority."
}));
    }

    fn check_removed_client(&mut self, user: &str) {
        if self.first_member.is_none() || self.first_stage() != Stage::Closed {
            self.problems.push("this cluster still admits clients without a certificate. First run this with --secure".into());
        }

        for n in self.all() {
            let settings = self.settings(n, Kafka);
            if settings.super_users().any(|known| known == user) {
                self.refuse(n, format!("{user} is a super user. First remove it from super.users"));
            }
            if let Some(file) =
                settings.get(REVOCATIONS_KEY).filter(|file| *file != Kafka.tls_file("revoked.pem"))
            {
                self.refuse(n, format!("{file} is your own list of revoked certificates. Follow docs/reference/tls.md"));
            }
        }
    }
}
