//! Recent usage of each client, and the throttle time when it exceeds its quota. Time is an argument. Mirrors
//! ClientQuotaManager, ClientRequestQuotaManager and ControllerMutationQuotaManager.

use std::collections::{BTreeMap, HashMap};

use super::Kind;
use super::rate::{Bucket, Mean, Rate, Window};
use super::table::{Client, Table};

/// Time after which an inactive client is removed.
const FORGOTTEN_MS: u64 = 60 * 60 * 1000;

/// Time between two searches for such clients.
const EXPIRY_INTERVAL_MS: u64 = 30_000;

/// Clients that are known of each kind: they choose their ids. With more, those go that were silent for the longest.
const MAX_TRACKED_CLIENTS: usize = 10_000;

/// Over which time is counted.
#[derive(Debug, Clone, Copy)]
pub struct Windows {
    pub clients: Window,
    pub controller: Window,
}

#[derive(Debug, Default)]
struct Account {
    rate: Rate,
    /// of controller mutations
    bucket: Bucket,
    waits: Mean,
    last_ms: u64,
}

/// Accounts by user and client id.
type Accounts = HashMap<String, HashMap<String, Account>>;

#[derive(Debug)]
pub struct Usage {
    windows: Windows,
    table: Table,
    accounts: [Accounts; Kind::ALL.len()],
    next_expiry_ms: u64,
    /// accounts that [`MAX_TRACKED_CLIENTS`] has removed before their expiry
    evicted: u64,
}

/// Metrics of the clients that share a quota.
#[derive(Debug, PartialEq)]
pub struct QuotaMetrics {
    pub kind: Kind,
    pub user: String,
    pub client: String,
    /// a second
    pub rate: f64,
    /// what is left of controller mutations
    pub tokens: f64,
    /// milliseconds; `NaN`: it did not have to wait
    pub throttle_time: f64,
}

impl Usage {
    pub fn new(windows: Windows, table: Table) -> Self {
        Self { windows, table, accounts: Default::default(), next_expiry_ms: 0, evicted: 0 }
    }

    pub fn has_limits(&self) -> bool {
        !self.table.is_empty()
    }

    /// As [`Table::set`].
    pub fn set(&mut self, path: &str, config: &BTreeMap<String, String>) -> Vec<String> {
        self.table.set(path, config)
    }

    fn window(&self, kind: Kind) -> Window {
        match kind {
            Kind::ControllerMutation => self.windows.controller,
            _ => self.windows.clients,
        }
    }

    pub fn evicted(&self) -> u64 {
        self.evicted
    }

    fn expire_accounts(&mut self, now_ms: u64) {
        if now_ms < self.next_expiry_ms {
            return;
        }
        self.next_expiry_ms = now_ms + EXPIRY_INTERVAL_MS;
        for kind in Kind::ALL {
            // A pause must not reset a quota whose window is longer.
            let Window { samples, length_ms } = self.window(kind);
            let silent_ms = FORGOTTEN_MS.max(length_ms.saturating_mul(samples));
            remove_silent(&mut self.accounts[kind as usize], silent_ms, now_ms);
        }
    }

    /// The client's account, and its limit.
    fn account(&mut self, kind: Kind, client: Client, now_ms: u64) -> (&mut Account, Option<f64>) {
        self.expire_accounts(now_ms);
        let counted = self.table.quota_entity(kind, client);
        let limit = self.table.limit(kind, counted);
        let accounts = &mut self.accounts[kind as usize];
        let known = accounts.get(counted.user);
        if !known.is_some_and(|of_user| of_user.contains_key(counted.id)) {
            self.evicted += evict_accounts(accounts, now_ms) as u64;
        }

        let of_user = accounts.entry(counted.user.to_owned()).or_default();
        let account = of_user.entry(counted.id.to_owned()).or_default();
        account.last_ms = now_ms;
        (account, limit)
    }

    /// Counts what a client has taken. Gives the milliseconds that it has to wait.
    pub fn record(&mut self, kind: Kind, client: Client, amount: f64, now_ms: u64) -> u64 {
        let window = self.window(kind);
        let (account, limit) = self.account(kind, client, now_ms);
        account.rate.record(window, amount, now_ms);
        let excess_ms = limit.map_or(0, |limit| account.rate.excess_ms(window, limit, now_ms));
        match kind {
            Kind::Request => excess_ms.min(window.length_ms),
            _ => excess_ms,
        }
    }

    /// Counts what a consumer is about to get: whether it gets it, and how long it has to wait. A consumer that gets nothing
    /// repeats its fetch. So a response above the limit of a whole window is sent if the consumer got nothing during that
    /// window. It would otherwise wait for ever, as with Java's broker.
    pub fn fetch(&mut self, client: Client, bytes: f64, now_ms: u64) -> (bool, u64) {
        let window = self.windows.clients;
        let (account, _) = self.account(Kind::Fetch, client, now_ms);
        let had_nothing = account.rate.sum(window, now_ms) < 1.0;
        let wait_ms = self.record(Kind::Fetch, client, bytes, now_ms);
        let gets_it = wait_ms == 0 || had_nothing;
        if !gets_it {
            let (account, _) = self.account(Kind::Fetch, client, now_ms);
            account.rate.record(window, -bytes, now_ms);
        }
        (gets_it, wait_ms)
    }

    /// The most that a consumer can take at once without having to wait each time.
    pub fn max_fetch_bytes(&self, client: Client) -> Option<f64> {
        let Window { samples, length_ms } = self.windows.clients;
        let counted = self.table.quota_entity(Kind::Fetch, client);
        let limit = self.table.limit(Kind::Fetch, counted)?;
        Some(limit * (samples - 1) as f64 * (length_ms / 1000) as f64)
    }

    /// Partitions that a client makes or deletes. A client over its quota is refused (`Err`) if it understands the refusal,
    /// and is served otherwise.
    pub fn record_mutations(
        &mut self,
        client: Client,
        count: f64,
        is_strict: bool,
        now_ms: u64,
    ) -> Result<u64, u64> {
        let kind = Kind::ControllerMutation;
        let window = self.window(kind);
        let (account, limit) = self.account(kind, client, now_ms);
        let Some(limit) = limit else {
            account.rate.record(window, count, now_ms);
            return Ok(0);
        };

        let overdrawn_ms = account.bucket.excess_ms(window, limit, now_ms);
        if is_strict && overdrawn_ms > 0 {
            return Err(overdrawn_ms);
        }

        account.rate.record(window, count, now_ms);
        account.bucket.take_tokens(window, limit, count, now_ms);
        if is_strict { Ok(0) } else { Ok(account.bucket.excess_ms(window, limit, now_ms)) }
    }

    /// Records the throttle time that was sent to a client.
    pub fn record_throttle(&mut self, kind: Kind, client: Client, ms: u64, now_ms: u64) {
        let (account, _) = self.account(kind, client, now_ms);
        account.waits.record(ms as f64, now_ms);
    }

    pub fn metrics(&mut self, now_ms: u64) -> Vec<QuotaMetrics> {
        self.expire_accounts(now_ms);
        let mut all = Vec::new();
        for kind in Kind::ALL {
            let window = self.window(kind);
            for (user, of_user) in &mut self.accounts[kind as usize] {
                for (id, account) in of_user {
                    let client = Client { user, id };
                    let limit = if kind == Kind::ControllerMutation {
                        self.table.limit(kind, client)
                    } else {
                        None
                    };
                    all.push(QuotaMetrics {
                        kind,
                        user: user.clone(),
                        client: id.clone(),
                        rate: account.rate.per_second(window, now_ms),
                        tokens: limit
                            .map_or(f64::NAN, |limit| account.bucket.tokens(window, limit, now_ms)),
                        throttle_time: account.waits.mean(now_ms),
                    });
                }
            }
        }
        all
    }
}

fn remove_silent(accounts: &mut Accounts, silent_ms: u64, now_ms: u64) {
    accounts.retain(|_, of_user| {
        of_user.retain(|_, account| now_ms.saturating_sub(account.last_ms) < silent_ms);
        of_user.shrink_to(2 * of_user.len());
        !of_user.is_empty()
    });
}

/// Makes room for one more, and returns the number of removed accounts. Half of them go, so that it is not done for each.
fn evict_accounts(accounts: &mut Accounts, now_ms: u64) -> usize {
    let count = |accounts: &Accounts| accounts.values().map(HashMap::len).sum::<usize>();
    let before = count(accounts);
    if before < MAX_TRACKED_CLIENTS {
        return 0;
    }
    let all = accounts.values().flat_map(HashMap::values);
    let mut silences: Vec<u64> = all.map(|one| now_ms.saturating_sub(one.last_ms)).collect();
    let (_, median, _) = silences.select_nth_unstable(before / 2);
    remove_silent(accounts, *median, now_ms);
    before - count(accounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: Windows = Windows {
        clients: Window { samples: 11, length_ms: 1000 },
        controller: Window { samples: 11, length_ms: 1000 },
    };
    const CLIENT: Client<'static> = Client { user: "u", id: "c" };

    fn usage(limits: &[(&str, &str, &str)]) -> Usage {
        let mut usage = Usage::new(WINDOWS, Table::default());
        for (path, key, value) in limits {
            let config = BTreeMap::from([((*key).to_owned(), (*value).to_owned())]);
            assert!(usage.set(path, &config).is_empty());
        }
        usage
    }

    #[test]
    fn producer_that_obeys_throttle_times_keeps_to_its_rate() {
        let mut usage = usage(&[("users/u", "producer_byte_rate", "1000")]);
        let mut now = 0;
        let mut sent = 0.0;
        while now < 600_000 {
            now += 1 + usage.record(Kind::Produce, CLIENT, 700.0, now);
            sent += 700.0;
        }
        let rate = sent / (now as f64 / 1000.0);
        assert!((900.0..1050.0).contains(&rate), "{rate}");
        // others have no limit
        let other = Client { user: "v", id: "c" };
        assert_eq!(usage.record(Kind::Produce, other, 1e9, now), 0);
        assert_eq!(usage.record(Kind::Fetch, CLIENT, 1e9, now), 0);
    }

    #[test]
    fn a_consumer_never_asks_for_what_it_cannot_have() {
        let mut usage = usage(&[("clients/c", "consumer_byte_rate", "1000")]);
        let most = usage.max_fetch_bytes(CLIENT).unwrap();
        assert_eq!(most, 10_000.0);
        assert_eq!(usage.fetch(CLIENT, most, 0), (true, 0));
        assert_eq!(usage.fetch(CLIENT, 5000.0, 0), (false, 5000));
        assert_eq!(usage.fetch(CLIENT, 0.0, 0), (true, 0));
        // a batch that is larger than that, after a while
        assert_eq!(usage.fetch(CLIENT, 20_000.0, 10_999), (false, 19_001));
        assert_eq!(usage.fetch(CLIENT, 20_000.0, 11_000), (true, 9999));
        let other = Client { user: "u", id: "d" };
        assert_eq!(usage.max_fetch_bytes(other), None);
    }

    #[test]
    fn time_of_threads_costs_a_sample_at_most() {
        let mut usage = usage(&[("clients/<default>", "request_percentage", "10")]);
        assert_eq!(usage.record(Kind::Request, CLIENT, 100.0, 0), 0);
        assert_eq!(usage.record(Kind::Request, CLIENT, 5.0, 0), 500);
        assert_eq!(usage.record(Kind::Request, CLIENT, 5000.0, 0), 1000);
    }

    #[test]
    fn mutations_are_refused_once_the_bucket_is_overdrawn() {
        let mut usage = usage(&[("users/u", "controller_mutation_rate", "2")]);
        // 22 are there at first, and a request may take more
        assert_eq!(usage.record_mutations(CLIENT, 22.0, true, 0), Ok(0));
        assert_eq!(usage.record_mutations(CLIENT, 4.0, true, 0), Ok(0));
        assert_eq!(usage.record_mutations(CLIENT, 1.0, true, 0), Err(2000));
        assert_eq!(usage.record_mutations(CLIENT, 2.0, false, 0), Ok(3000));
        assert_eq!(usage.record_mutations(CLIENT, 1.0, true, 3000), Ok(0));
        let all = usage.metrics(3000);
        assert_eq!((all.len(), all[0].tokens), (1, -1.0));
        assert_eq!((&*all[0].user, &*all[0].client), ("u", ""));
    }

    #[test]
    fn clients_that_are_silent_make_room() {
        let mut usage = usage(&[("clients/<default>", "producer_byte_rate", "1")]);
        for n in 0..3 * MAX_TRACKED_CLIENTS as u64 {
            let id = n.to_string();
            let client = Client { user: "u", id: &id };
            usage.record(Kind::Produce, client, 1.0, n / 100);
        }
        let clients = usage.metrics(0);
        assert!(clients.len() <= MAX_TRACKED_CLIENTS, "{}", clients.len());
        assert_eq!(usage.evicted() as usize + clients.len(), 3 * MAX_TRACKED_CLIENTS);
        let last = (3 * MAX_TRACKED_CLIENTS - 1).to_string();
        assert!(clients.iter().any(|one| one.client == last));
    }

    #[test]
    fn silent_clients_and_their_users_expire_with_or_without_a_scrape() {
        let mut usage = usage(&[("users/<default>", "producer_byte_rate", "1")]);
        usage.record(Kind::Produce, Client { user: "once", id: "c" }, 1.0, 0);
        usage.record(Kind::Produce, CLIENT, 1.0, FORGOTTEN_MS);
        assert_eq!(Vec::from_iter(usage.accounts[Kind::Produce as usize].keys()), ["u"]);
        assert_eq!(usage.metrics(2 * FORGOTTEN_MS - EXPIRY_INTERVAL_MS).len(), 1);
        assert_eq!((usage.metrics(2 * FORGOTTEN_MS).len(), usage.evicted()), (0, 0));
    }
}
