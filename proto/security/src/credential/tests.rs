//! Both kinds of credential under each event, with a count of the requests that reach the source.

use std::time::Duration;

use super::machine::*;

const LIFETIME_S: u64 = 1000;
/// Time after which a request to a silent source ends.
const TIMEOUT_S: u64 = 20;

/// An event in the world of a credential.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    /// The source accepts only the secret with this number from now on.
    SourceWants(u8),
    SourceIsSilent,
    /// The source answers at once that the clocks differ.
    SourceSeesSkew,
    SourceReturns,
    PeerRefusesAll,
    PeerRefusesOnce,
    ClockJumps(i64),
    SecretBecomes(u8),
}

#[derive(Debug, Default, PartialEq)]
struct Counts {
    requests: usize,
    /// seconds in which a login has got no credential
    seconds_without: u64,
}

/// Returns a credential that is due after 80 % of its life.
fn issue(lifetime_s: u64, jitter_s: u64) -> Issued<()> {
    let lifetime = Duration::from_secs(lifetime_s);
    let jitter = Duration::from_secs(jitter_s);
    Issued { value: (), lifetime, refresh_after: lifetime * 4 / 5, jitter }
}

/// Runs one login in each second, after the owner's own work.
fn run(policy: Policy, lifetime_s: u64, changes: &[(u64, Change)], seconds: u64) -> Counts {
    use Change::*;

    let mut machine = Machine::<(), &str>::new(policy);
    let mut counts = Counts::default();
    let mut secret = 0;
    let mut wanted = 0;
    let mut jump_s = 0;
    let mut source = SourceReturns;
    let mut peer = None;
    let mut pending = None;

    for second in 0..seconds {
        for (_, change) in changes.iter().filter(|(at, _)| *at == second) {
            match *change {
                SourceWants(number) => wanted = number,
                SecretBecomes(number) => secret = number,
                ClockJumps(by) => jump_s += by,
                SourceIsSilent | SourceSeesSkew | SourceReturns => source = *change,
                PeerRefusesAll | PeerRefusesOnce => peer = Some(*change),
            }
        }
        let wall_ms = (1_000_000 + second as i64 + jump_s) * 1000;
        let now = Time { steady: Duration::from_secs(second), wall_ms };

        if let Some(Effect::Request) = machine.handle(now, Event::Tick([secret; 32])) {
            counts.requests += 1;
            pending = Some(match source {
                SourceIsSilent => (second + TIMEOUT_S, Err(Failure::Unavailable("silent"))),
                SourceSeesSkew => (second, Err(Failure::Unavailable("skew"))),
                _ if secret != wanted => (second, Err(Failure::Refused("refused"))),
                _ => (second, Ok(issue(lifetime_s, 0))),
            });
        }
        if let Some((_, answer)) = pending.take_if(|(at, _)| *at == second) {
            machine.handle(now, Event::Answered(answer));
        }

        match machine.offer(now) {
            Offer::Ready { serial, .. } if peer.is_some() => {
                machine.handle(now, Event::PeerRefused(serial));
                peer.take_if(|peer| *peer == PeerRefusesOnce);
            }
            Offer::Ready { .. } => {}
            Offer::Wait | Offer::Missing(_) => counts.seconds_without += 1,
        }
    }
    counts
}

fn token_policy() -> Policy {
    Policy::for_tokens((Duration::from_millis(100), Duration::from_secs(10)))
}

#[test]
fn each_event_costs_the_source_a_bounded_number_of_requests() {
    use Change::*;

    /// Its changes, its seconds, and for tickets and for tokens: the requests, and the seconds without a credential.
    type Story = (&'static [(u64, Change)], u64, [(usize, u64); 2]);

    let stories: [Story; 19] = [
        (&[], 2000, [(3, 0), (3, 0)]),
        // The credential stays in use until it expires.
        (&[(1, SourceIsSilent)], 1000, [(10, 0), (10, 0)]),
        (&[(1, SourceIsSilent), (900, SourceReturns)], 1500, [(7, 0), (7, 0)]),
        (&[(1, SourceIsSilent), (1100, SourceReturns)], 1500, [(15, 117), (14, 107)]),
        (&[(1, SourceSeesSkew), (830, SourceReturns)], 1500, [(10, 0), (11, 0)]),
        // The KDC sees the refused key at 800 s and at 2600 s.
        (&[(1, SourceWants(1))], 4000, [(3, 3000), (321, 3000)]),
        (&[(1, SourceWants(1)), (1100, SourceWants(0))], 3000, [(3, 1600), (34, 100)]),
        // The keytab is ahead of the KDC at the start. The KDC sees the key at 0 s, 60 s, 360 s and 2160 s.
        (&[(0, SourceWants(1)), (10, SourceWants(0))], 500, [(2, 60), (2, 10)]),
        (&[(0, SourceWants(1)), (300, SourceWants(0))], 500, [(3, 360), (31, 300)]),
        (&[(0, SourceWants(1))], 3000, [(4, 3000), (300, 3000)]),
        (&[(1, SourceWants(1)), (1105, SecretBecomes(1))], 1500, [(3, 105), (33, 105)]),
        (
            &[(1, SourceWants(2)), (801, SecretBecomes(1)), (802, SecretBecomes(0))],
            809,
            [(3, 0), (3, 0)],
        ),
        (&[(1, SecretBecomes(1)), (1, SourceWants(1))], 700, [(1, 0), (1, 0)]),
        (&[(5, PeerRefusesOnce)], 7, [(2, 0), (2, 0)]),
        (&[(5, PeerRefusesAll)], 600, [(11, 0), (11, 0)]),
        (&[(1, SourceWants(1)), (5, PeerRefusesAll)], 600, [(2, 0), (11, 0)]),
        (&[(100, ClockJumps(86_400))], 800, [(2, 0), (2, 0)]),
        (&[(100, ClockJumps(-86_400))], 1500, [(2, 0), (2, 0)]),
        (&[(1, SourceWants(1)), (900, ClockJumps(86_400))], 2000, [(2, 1100), (121, 1100)]),
    ];

    let mut wrong = Vec::new();
    for (changes, seconds, expected) in stories {
        let kinds = [Policy::FOR_TICKETS, token_policy()];
        let counts = kinds.map(|kind| run(kind, LIFETIME_S, changes, seconds));
        let counts = counts.map(|counts| (counts.requests, counts.seconds_without));
        if counts != expected {
            wrong.push(format!("{changes:?}: {counts:?} instead of {expected:?}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn ticket_outlasts_the_pause_after_a_refused_refresh() {
    use Change::*;

    for lifetime_s in [2400, 3600, 7200, 10_800] {
        // The KDC lags behind the keytab for two minutes, at any time in the life of the first ticket.
        for begin in (60..lifetime_s).step_by(60) {
            let changes = [(begin, SecretBecomes(1)), (begin + 120, SourceWants(1))];
            let counts = run(Policy::FOR_TICKETS, lifetime_s, &changes, 2 * lifetime_s);
            assert_eq!(counts.seconds_without, 0, "tickets of {lifetime_s} s, a lag at {begin} s");
        }
    }
}

#[test]
fn only_short_tickets_are_refreshed_early() {
    let at = |second| Time { steady: Duration::from_secs(second), wall_ms: 0 };
    let refreshes_at = |policy, issued| {
        let mut machine = Machine::<(), &str>::new(policy);
        machine.handle(at(0), Event::Tick([0; 32]));
        machine.handle(at(0), Event::Answered(Ok(issued)));
        (1..40_000).find(|second| machine.handle(at(*second), Event::Tick([0; 32])).is_some())
    };

    // Each case has a lifetime, a jitter, and the age at the refresh.
    let tickets = [
        (36_000, 0, 28_800),
        (36_000, 1800, 30_600),
        (3600, 0, 1680),
        (3600, 180, 1500),
        (2220, 0, 300),
        (2215, 0, 1772),
    ];
    for (lifetime_s, jitter_s, age_s) in tickets {
        assert_eq!(refreshes_at(Policy::FOR_TICKETS, issue(lifetime_s, jitter_s)), Some(age_s));
    }
    assert_eq!(refreshes_at(token_policy(), issue(3600, 0)), Some(2880));
}

#[test]
fn login_without_a_credential_gets_the_reason() {
    let at = |second| Time { steady: Duration::from_secs(second), wall_ms: 0 };
    let missing = |machine: &Machine<(), &'static str>, second| match machine.offer(at(second)) {
        Offer::Missing(missing) => Some((missing.error, missing.has_expired)),
        Offer::Ready { .. } | Offer::Wait => None,
    };
    let mut machine = Machine::new(Policy::FOR_TICKETS);
    let answer = |machine: &mut Machine<_, _>, second, answer| {
        let effect = machine.handle(at(second), Event::Tick([second as u8; 32]));
        assert!(matches!(effect, Some(Effect::Request)));
        machine.handle(at(second), Event::Answered(answer))
    };

    answer(&mut machine, 0, Err(Failure::Refused("first")));
    assert_eq!(missing(&machine, 0), Some(("first", false)));

    let effect = answer(&mut machine, 1, Ok(issue(10, 0)));
    assert!(matches!(effect, Some(Effect::ReportRecovery)));

    let effect = answer(&mut machine, 9, Err(Failure::Refused("second")));
    assert!(matches!(effect, Some(Effect::ReportFailure(Failure::Refused("second")))));
    assert_eq!(missing(&machine, 10), None);
    assert_eq!(missing(&machine, 11), Some(("second", true)));
}
