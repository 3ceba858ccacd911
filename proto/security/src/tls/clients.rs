//! The ends of the certificates that clients have shown. A connection may last longer than any warning, so a certificate
//! is recorded however far its end is.

use std::collections::BTreeMap;

/// Clients of one port that are recorded: those whose certificates end first.
const MAX_CLIENTS: usize = 100;
const MAX_SUBJECT_CHARS: usize = 256;
/// A client that has not returned this long after the end of its certificate has left.
const FORGOTTEN_AFTER_DAYS: i64 = 7;
/// Days before the last one of a certificate at which the log has a warning.
const WARNED_DAYS: [i64; 3] = [1, 7, 30];

/// Returns the latest warning that is due.
pub(super) fn warning_step(days_left: i64) -> Option<i64> {
    WARNED_DAYS.into_iter().find(|step| days_left <= *step)
}

#[derive(Default)]
struct Client {
    not_after: i64,
    /// the end and the step of the last warning
    warned: Option<(i64, i64)>,
}

impl Client {
    fn days_left(&self, now: i64) -> i64 {
        (self.not_after - now).div_euclid(24 * 3600)
    }
}

/// The certificate that each subject has shown last. Times are seconds since 1970.
#[derive(Default)]
pub(super) struct Clients(BTreeMap<String, Client>);

impl Clients {
    pub(super) fn record(&mut self, subject: &str, not_after: i64) {
        let subject = subject.chars().take(MAX_SUBJECT_CHARS).collect();
        self.0.entry(subject).or_default().not_after = not_after;
        if self.0.len() > MAX_CLIENTS {
            let last = self.0.iter().max_by_key(|(_, client)| client.not_after);
            let last = last.map(|(subject, _)| subject.clone());
            self.0.remove(&last.unwrap_or_default());
        }
    }

    pub(super) fn days_left(&self, now: i64) -> Vec<(i64, String)> {
        self.0.iter().map(|(subject, client)| (client.days_left(now), subject.clone())).collect()
    }

    /// Forgets the clients that have left, and returns the subjects and the ends for which a warning is due.
    pub(super) fn take_due(&mut self, now: i64) -> Vec<(String, i64)> {
        self.0.retain(|_, client| client.days_left(now) >= -FORGOTTEN_AFTER_DAYS);
        let due = self.0.iter_mut().filter_map(|(subject, client)| {
            let warning = (client.not_after, warning_step(client.days_left(now))?);
            (client.warned.replace(warning) != Some(warning))
                .then(|| (subject.clone(), client.not_after))
        });
        due.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 3600;

    #[test]
    fn client_gets_three_warnings_and_is_then_forgotten() {
        let mut clients = Clients::default();
        clients.record("CN=a", 100 * DAY);
        let warned = (0..110).filter(|day| !clients.take_due(day * DAY).is_empty());
        assert_eq!(Vec::from_iter(warned), [70, 93, 99]);
        assert!(clients.0.is_empty());
    }

    #[test]
    fn only_the_first_ends_are_kept() {
        let mut clients = Clients::default();
        (0..1000).rev().for_each(|day| clients.record(&format!("{day:<999}"), day * DAY));
        let kept = clients.days_left(0);
        assert_eq!(kept.len(), MAX_CLIENTS);
        assert!(kept.iter().all(|(days, name)| *days < 100 && name.len() == MAX_SUBJECT_CHARS));
    }
}
