//! Table of quotas, with the entity that each applies to: those of /config/users and /config/clients, and which of
//! them counts for a client. Mirrors ClientQuotaManager.DefaultQuotaCallback and QuotaConfigHandler.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

use super::Kind;
use super::text::decode;

/// The name that stands for all without a limit of their own.
const DEFAULT: &str = "<default>";

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Name<'a> {
    Default,
    Of(Cow<'a, str>),
}

impl<'a> Name<'a> {
    fn of(name: &'a str) -> Option<Self> {
        Some(Self::Of(Cow::Borrowed(name)))
    }

    fn decode(encoded: &str) -> Option<Name<'static>> {
        Some(match encoded {
            DEFAULT => Name::Default,
            _ => Name::Of(Cow::Owned(decode(encoded))),
        })
    }
}

/// Entity with a quota.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Entity<'a> {
    user: Option<Name<'a>>,
    client: Option<Name<'a>>,
}

/// A limit of each kind.
type Limits = [Option<f64>; Kind::ALL.len()];

/// At which levels there ever was a limit (QuotaTypes). With one level alone its names are those by which is counted.
const CLIENTS: u8 = 1;
const USERS: u8 = 2;
const USERS_CLIENTS: u8 = 4;

/// User and client id of a connection; both may be empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Client<'a> {
    pub user: &'a str,
    pub id: &'a str,
}

#[derive(Debug, Default)]
pub struct Table {
    limits: HashMap<Entity<'static>, Limits>,
    levels: u8,
    /// of clients for whom nothing is set (`quota.producer.default`)
    fallback: Limits,
}

impl Table {
    pub fn new(produce: Option<f64>, fetch: Option<f64>) -> Self {
        let is_set = produce.or(fetch).is_some();
        Self {
            fallback: [produce, fetch, None, None],
            levels: if is_set { CLIENTS } else { 0 },
            limits: HashMap::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.levels == 0
    }

    /// Takes what /config has at this path: `users/U`, `clients/C` or `users/U/clients/C`. Gives the values that are no
    /// numbers.
    pub fn set(&mut self, path: &str, config: &BTreeMap<String, String>) -> Vec<String> {
        let parts: Vec<&str> = path.split('/').collect();
        let (user, client, level) = match parts[..] {
            ["users", user] => (Name::decode(user), None, USERS),
            ["clients", client] => (None, Name::decode(client), CLIENTS),
            ["users", user, "clients", client] => {
                (Name::decode(user), Name::decode(client), USERS_CLIENTS)
            }
            _ => return Vec::new(),
        };

        let mut wrong = Vec::new();
        let limits = Kind::ALL.map(|kind| {
            let text = config.get(kind.key())?;
            let value = text.trim().parse().ok();
            if value.is_none() {
                wrong.push(format!("{}={text}", kind.key()));
            }
            value
        });

        let entity = Entity { user, client };
        if limits.iter().any(Option::is_some) {
            self.levels |= level;
            self.limits.insert(entity, limits);
        } else {
            self.limits.remove(&entity);
        }
        wrong
    }

    fn get<'a>(&self, kind: Kind, user: Option<Name<'a>>, client: Option<Name<'a>>) -> Option<f64> {
        // a shorter life of the keys is enough to look for one
        let limits: &HashMap<Entity<'a>, Limits> = &self.limits;
        limits.get(&Entity { user, client })?[kind as usize]
    }

    /// With whom this client is counted: a part that is empty does not matter.
    pub fn quota_entity<'a>(&self, kind: Kind, client: Client<'a>) -> Client<'a> {
        let Client { user, id } = client;
        let of_user = Client { user, id: "" };
        let of_client = Client { user: "", id };
        match self.levels {
            0 | CLIENTS => return of_client,
            USERS => return of_user,
            USERS_CLIENTS => return client,
            _ => {}
        }

        let has = |user, client| self.get(kind, user, client).is_some();
        let default = || Some(Name::Default);
        if has(Name::of(user), Name::of(id)) || has(Name::of(user), default()) {
            client
        } else if has(Name::of(user), None) {
            of_user
        } else if has(default(), Name::of(id)) || has(default(), default()) {
            client
        } else if has(default(), None) {
            of_user
        } else {
            of_client
        }
    }

    /// The limit of the clients that are counted under `counted`.
    pub fn limit(&self, kind: Kind, counted: Client<'_>) -> Option<f64> {
        let Client { user, id } = counted;
        let default = || Some(Name::Default);
        let get = |user, client| self.get(kind, user, client);
        match (user, id) {
            ("", "") => None,
            ("", id) => get(None, Name::of(id))
                .or_else(|| get(None, default()))
                .or(self.fallback[kind as usize]),
            (user, "") => get(Name::of(user), None).or_else(|| get(default(), None)),
            (user, id) => get(Name::of(user), Name::of(id))
                .or_else(|| get(Name::of(user), default()))
                .or_else(|| get(default(), Name::of(id)))
                .or_else(|| get(default(), default())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(table: &mut Table, path: &str, value: &str) {
        let config = [("producer_byte_rate".to_owned(), value.to_owned())];
        let config = config.into_iter().filter(|(_, value)| !value.is_empty());
        assert!(table.set(path, &config.collect()).is_empty());
    }

    fn limit(table: &Table, user: &str, id: &str) -> Option<f64> {
        let counted = table.quota_entity(Kind::Produce, Client { user, id });
        table.limit(Kind::Produce, counted)
    }

    /// The order of ClientQuotaManager's documentation, from the least to the most specific.
    #[test]
    fn the_most_specific_limit_counts() {
        let mut table = Table::default();
        assert_eq!(limit(&table, "u", "c"), None);
        let paths = [
            "clients/<default>",
            "clients/c",
            "users/<default>",
            "users/<default>/clients/<default>",
            "users/<default>/clients/c",
            "users/u",
            "users/u/clients/<default>",
            "users/u/clients/c",
        ];
        for (value, path) in (1..9).zip(paths) {
            set(&mut table, path, &value.to_string());
            assert_eq!(limit(&table, "u", "c"), Some(f64::from(value)), "{path}");
        }
        assert_eq!(limit(&table, "u", "other"), Some(7.0));
        assert_eq!(limit(&table, "other", "c"), Some(5.0));
        assert_eq!(limit(&table, "other", "other"), Some(4.0));
        for (value, path) in (1..9).zip(paths).skip(1).rev() {
            set(&mut table, path, "");
            assert_eq!(limit(&table, "u", "c"), Some(f64::from(value - 1)), "{path}");
        }
        assert!(!table.is_empty());
    }

    #[test]
    fn clients_of_one_quota_share_a_counter() {
        let mut table = Table::default();
        let client = Client { user: "u", id: "c" };
        let counted = |table: &Table| {
            let counted = table.quota_entity(Kind::Produce, client);
            (counted.user, counted.id)
        };
        set(&mut table, "users/u", "1");
        assert_eq!(counted(&table), ("u", ""));
        set(&mut table, "clients/c", "1");
        assert_eq!(counted(&table), ("u", ""));
        set(&mut table, "users/u", "");
        assert_eq!(counted(&table), ("", "c"));
        set(&mut table, "users/%75/clients/<default>", "1");
        assert_eq!(counted(&table), ("u", "c"));
        // limits of one kind say nothing about another
        let fetch = table.quota_entity(Kind::Fetch, client);
        assert_eq!((fetch.user, fetch.id), ("", "c"));
    }

    #[test]
    fn the_files_limit_is_the_last() {
        let mut table = Table::new(Some(10.0), None);
        assert_eq!(limit(&table, "u", "c"), Some(10.0));
        set(&mut table, "clients/<default>", "20");
        assert_eq!(limit(&table, "u", "c"), Some(20.0));
        assert_eq!(limit(&table, "u", ""), None, "as in Java");
        let config = BTreeMap::from([("producer_byte_rate".to_owned(), "x".to_owned())]);
        assert_eq!(table.set("clients/c", &config), ["producer_byte_rate=x"]);
    }
}
