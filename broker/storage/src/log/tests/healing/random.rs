//! Three replicas with random damage in different thirds of their logs.

use super::*;

#[derive(Debug, Clone, Copy)]
enum Fault {
    FlippedHeader,
    FlippedBit,
    Zeros,
    UnreadableSector,
    LostSegment,
    LostEnd,
    FlippedOffsetIndex,
    GarbledIndexes,
}

#[derive(Debug, Clone, Copy)]
enum Restart {
    Never,
    Clean,
    Kill,
    /// The recovery point is still at the log's start.
    KillBeforeCheckpoint,
    PowerCut,
}

/// A fault, and two numbers that choose its segment and its place there.
type PlacedFault = (Fault, usize, u64);

fn faults() -> impl Strategy<Value = Vec<PlacedFault>> {
    let kinds = [
        Fault::FlippedHeader,
        Fault::FlippedBit,
        Fault::Zeros,
        Fault::UnreadableSector,
        Fault::LostSegment,
        Fault::LostEnd,
        Fault::FlippedOffsetIndex,
        Fault::GarbledIndexes,
    ];
    let fault = (prop::sample::select(kinds.to_vec()), 0..100usize, 0..1_000_000u64);
    prop::collection::vec(fault, 1..4)
}

fn restart() -> impl Strategy<Value = Restart> {
    use Restart::*;
    prop::sample::select(vec![Never, Clean, Kill, KillBeforeCheckpoint, PowerCut])
}

/// Returns records of three transactional producers and a plain one, in several epochs. No transaction stays open.
pub(super) fn history(steps: &[u8]) -> History {
    let mut history = History::default();
    let mut is_open = [false; 3];
    for step in steps {
        let producer = usize::from(step % 3);
        match step / 3 {
            0..=2 => history.add_records(None),
            3..=5 => {
                history.add_records(Some(producer as i64));
                is_open[producer] = true;
            }
            6 => history.begin_epoch(),
            kind if is_open[producer] => {
                history.add_marker(producer as i64, kind == 7);
                is_open[producer] = false;
            }
            _ => history.add_records(None),
        }
    }
    (0..3).for_each(|producer| history.add_marker(producer, true));
    history
}

fn inflict(replica: &Replica, segments: &[usize], placed: PlacedFault) {
    let (fault, choice, place) = placed;
    let segment = segments[choice % segments.len()];
    let path = replica.path(segment, ".log");
    let bytes = std::fs::read(&path).unwrap_or_default();
    if bytes.is_empty() {
        return;
    }

    let position = place % bytes.len() as u64;
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    match fault {
        Fault::FlippedHeader => {
            let mut batches = Batches::new(&bytes);
            let skipped = batches.by_ref().take(place as usize % 5).count();
            let byte = batches.position() as u64 + (place / 8 + skipped as u64) % 17;
            flip_bit(&path, byte.min(bytes.len() as u64 - 1), (place % 8) as u8);
        }
        Fault::FlippedBit => flip_bit(&path, position, (place % 8) as u8),
        Fault::Zeros => {
            let len = 512.min(bytes.len() - position as usize);
            file.write_all_at(&vec![0; len], position).unwrap();
        }
        Fault::UnreadableSector => simulated_sectors::set_unreadable(&path, position).unwrap(),
        Fault::LostSegment => replica.remove_segment(segment),
        Fault::LostEnd => file.set_len(position).unwrap(),
        Fault::FlippedOffsetIndex => {
            let index = replica.path(segment, ".index");
            let len = std::fs::metadata(&index).map_or(0, |metadata| metadata.len());
            if len > 0 {
                flip_bit(&index, place % len, (place % 8) as u8);
            }
        }
        Fault::GarbledIndexes => {
            for suffix in [".index", ".timeindex"] {
                std::fs::write(replica.path(segment, suffix), [0xff; 5]).unwrap();
            }
        }
    }
}

fn check(steps: &[u8], accidents: &[(Vec<PlacedFault>, Restart); 3]) {
    let history = history(steps);
    let sizes = [1500, 2000, 5000];
    let mut replicas =
        sizes.map(|segment_bytes| Replica::new(&history, LogConfig { segment_bytes, ..config() }));
    let expected = replicas[0].rows();
    let producers = replicas[0].producers();
    let epochs = replicas[0].log.leader_epochs().to_vec();

    for (number, replica) in replicas.iter_mut().enumerate() {
        let third = history.end / 3;
        let own = third * number as i64..third * (number as i64 + 1);
        let is_own = |index: &usize| {
            own.start <= replica.base_of(*index)
                && replica.log.state().end_of_segment(*index) <= own.end
        };
        let segments: Vec<usize> = (0..replica.log.segment_count() - 1).filter(is_own).collect();
        let (faults, restart) = &accidents[number];
        let damage = |replica: &Replica| {
            for fault in faults.iter().take(if segments.is_empty() { 0 } else { faults.len() }) {
                inflict(replica, &segments, *fault);
            }
        };

        match restart {
            Restart::Clean => replica.restart(damage),
            Restart::Never => damage(replica),
            Restart::KillBeforeCheckpoint => {
                replica.log.take_flush_jobs().iter().for_each(|job| job.run().unwrap());
                damage(replica);
                replica.open_again(false, true);
            }
            Restart::Kill | Restart::PowerCut => {
                replica.log.flush(NOW).unwrap();
                damage(replica);
                replica.open_again(false, matches!(restart, Restart::Kill));
            }
        }
        replica.log.forget_checks();

        // Before any repair, a consumer gets a part of the right records, and an error if that is not all.
        let (rows, error) = replica.consume(0);
        assert!(
            expected.starts_with(&rows),
            "replica {number} has served wrong records: {:?}",
            accidents[number]
        );
        let is_stable = replica.log.last_stable() == history.end;
        assert!(
            error.is_some() || rows == expected || !is_stable,
            "replica {number} is silent: {:?}",
            accidents[number]
        );
    }

    // Each replica is stopped after its first repair, with or without further damage.
    for _ in 0..3 {
        let [first, second, third] = &mut replicas;
        inspect_suspects(&mut first.log);
        if let Some((repaired, _)) = first.fetch_repair(0, &mut [second, third]) {
            finish_repair(&mut first.log, repaired, NOW).unwrap();
            assert!(expected.starts_with(&first.consume(0).0), "after a repair: {accidents:?}");
            first.restart(|_| {});
            inspect_suspects(&mut first.log);
            assert!(expected.starts_with(&first.consume(0).0), "after a restart: {accidents:?}");
        }
        replicas.rotate_left(1);
    }

    for _ in 0..6 {
        let [first, second, third] = &mut replicas;
        first.scrub();
        first.heal(&mut [second, third]);
        replicas.rotate_left(1);
    }

    for (number, replica) in replicas.iter_mut().enumerate() {
        assert_eq!(replica.log.damage_report(), DamageReport::default(), "{accidents:?}");
        let rows = replica.rows();
        let difference = rows.iter().zip(&expected).position(|(row, expected)| row != expected);
        assert!(rows == expected, "replica {number}: row {difference:?} after {accidents:?}");
        assert_eq!(replica.producers(), producers, "replica {number} after {accidents:?}");
        assert_eq!(replica.log.leader_epochs(), epochs, "replica {number} after {accidents:?}");
        replica.restart(|_| {});
        assert_eq!(replica.scrub(), 0, "replica {number}");
        assert!(replica.rows() == expected, "replica {number} after a restart");
    }
    simulated_sectors::clear();
}

#[test]
fn raised_offset_next_to_a_damaged_header_reaches_no_consumer() {
    let mut history = History::default();
    history.add_keys(0..60);
    let config = || LogConfig { segment_bytes: 5000, ..config() };

    // The next header gets an impossible offset, or an impossible size.
    for damaged_byte in [0, 8] {
        let [mut replica, mut peer] = [(); 2].map(|()| Replica::new(&history, config()));
        let expected = replica.rows();
        let [raised, next] = [2, 3].map(|offset| {
            replica.log.state_mut().segments[0].locate(offset, Disk::Wait).unwrap().unwrap()
        });
        flip_bit(&replica.path(0, ".log"), raised.position + 7, 3);
        flip_bit(&replica.path(0, ".log"), next.position + damaged_byte, 6);
        replica.log.forget_checks();

        let (rows, error) = replica.consume(0);
        assert!(expected.starts_with(&rows) && error.is_some(), "byte {damaged_byte}");
        replica.heal(&mut [&mut peer]);
        assert!(replica.rows() == expected, "byte {damaged_byte}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 0, ..ProptestConfig::with_cases(ProptestConfig::default().cases / 8) })]

    #[test]
    fn replicas_with_damage_in_different_places_heal_each_other(
        steps in prop::collection::vec(0..27u8, 120..160),
        accidents in [(faults(), restart()), (faults(), restart()), (faults(), restart())],
    ) {
        check(&steps, &accidents);
    }
}
