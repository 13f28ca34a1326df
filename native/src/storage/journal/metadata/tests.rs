use super::*;
use crate::io::disk::sim::{Fault, FaultPlan, OpKind, SimDisk, SimIo};
use crate::io::disk::task::block_on;
use proptest::prelude::*;

const DIRECTORY: &str = "/data/metadata";

fn disk(seed: u64) -> SimDisk {
    let disk = SimDisk::seeded(seed);
    disk.put_dir(Path::new("/data"));
    disk
}

fn record(kind: u16, size: usize) -> Record {
    Record { kind, bytes: vec![kind as u8; size] }
}

fn open(io: &mut SimIo, is_fresh: bool) -> Result<(MetadataJournal, Vec<Record>), MetadataError> {
    block_on(io, |files| async move { MetadataJournal::open(&files, Path::new(DIRECTORY), is_fresh).await })
}

#[derive(Clone, Debug)]
enum Step {
    Append(Vec<Record>),
    CommitMarker,
    Rewrite(Vec<Record>),
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    let records = |count: std::ops::Range<usize>| prop::collection::vec((1u16..200, 0usize..6000), count);
    let make = |list: Vec<(u16, usize)>| list.into_iter().map(|(kind, size)| record(kind, size)).collect::<Vec<_>>();
    prop_oneof![
        6 => records(1..4).prop_map(move |list| Step::Append(make(list))),
        2 => Just(Step::CommitMarker),
        1 => records(0..3).prop_map(move |list| Step::Rewrite(make(list))),
        1 => Just(Step::Reopen),
    ]
}

/// The expected records after each step. The first state is that of a new journal.
fn states(steps: &[Step]) -> Vec<Vec<Record>> {
    let mut states = vec![Vec::new()];
    for step in steps {
        let mut next = states.last().expect("there is an initial state").clone();
        match step {
            Step::Append(records) => next.extend(records.clone()),
            Step::Rewrite(records) => next = records.clone(),
            Step::CommitMarker | Step::Reopen => {}
        }
        states.push(next);
    }
    states
}

/// Opens the journal and runs the steps until one fails. Returns the number of acknowledged steps, or `None` if opening failed.
fn run(io: &mut SimIo, steps: Vec<Step>) -> Option<usize> {
    let work = |files: Files| async move {
        let directory = Path::new(DIRECTORY);
        let Ok((mut journal, _)) = MetadataJournal::open(&files, directory, true).await else { return None };
        for (done, step) in steps.iter().enumerate() {
            let result = match step {
                Step::Append(records) => journal.append(&files, records).await,
                Step::CommitMarker => journal.write_commit_marker(&files).await,
                Step::Rewrite(records) => journal.rewrite(&files, records).await,
                Step::Reopen => {
                    let _ = journal.close(&files).await;
                    match MetadataJournal::open(&files, directory, false).await {
                        Ok((opened, _)) => {
                            journal = opened;
                            Ok(())
                        }
                        Err(_) => return Some(done),
                    }
                }
            };
            if result.is_err() {
                return Some(done);
            }
        }
        Some(steps.len())
    };
    block_on(io, work)
}

/// Checks the records recovered after a crash with `done` acknowledged steps, and that a second recovery changes nothing.
fn check_reopened(disk: &SimDisk, done: Option<usize>, states: &[Vec<Record>]) {
    let (_, found) = open(&mut SimIo::new(disk), done.is_none()).expect("a crash is not corruption");
    let acknowledged = done.unwrap_or(0);
    let legal = &states[acknowledged..(acknowledged + 2).min(states.len())];
    assert!(legal.contains(&found), "{acknowledged} steps acknowledged, found {found:?}, legal {legal:?}");
    let first = disk.files();
    disk.restart(7);
    assert_eq!(disk.files(), first, "the recovered records must be durable");
    let (_, again) = open(&mut SimIo::new(disk), false).expect("opens again");
    assert_eq!((again, disk.files()), (found, first));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_crash_at_any_io_boundary_loses_no_acknowledged_record(
        steps in prop::collection::vec(step(), 1..7),
        seed in any::<u64>(),
    ) {
        let states = states(&steps);
        let intact = disk(seed);
        prop_assert_eq!(run(&mut SimIo::new(&intact), steps.clone()), Some(steps.len()));
        check_reopened(&intact, Some(steps.len()), &states);
        for boundary in 0..intact.boundaries().min(400) {
            let disk = disk(seed);
            disk.crash_after(boundary);
            let done = run(&mut SimIo::new(&disk), steps.clone());
            disk.restart(seed ^ boundary);
            check_reopened(&disk, done, &states);
        }
    }

    #[test]
    fn a_crash_during_recovery_loses_nothing(steps in prop::collection::vec(step(), 1..5), seed in any::<u64>()) {
        let states = states(&steps);
        let disk = disk(seed);
        run(&mut SimIo::new(&disk), steps.clone());
        disk.restart(seed);
        let before = disk.snapshot();
        let _ = open(&mut SimIo::new(&disk), false);
        let boundaries = disk.boundaries();
        for boundary in 0..boundaries {
            disk.restore(&before);
            disk.crash_after(boundary);
            let _ = open(&mut SimIo::new(&disk), false);
            disk.restart(boundary);
            check_reopened(&disk, Some(steps.len()), &states);
        }
    }

    /// A process kill leaves the page cache intact, including an append that was never synced.
    #[test]
    fn records_left_by_a_kill_are_synced_before_they_are_returned(
        steps in prop::collection::vec(step(), 1..6),
        seed in any::<u64>(),
        sync in 1u64..25,
    ) {
        let disk = disk(seed);
        disk.set_faults(FaultPlan::new().from_nth(OpKind::Sync, "journal", sync, Fault::Error(IoError::MEDIA)));
        let done = run(&mut SimIo::new(&disk), steps.clone());
        disk.kill();
        disk.set_faults(FaultPlan::new());
        check_reopened(&disk, done, &states(&steps));
    }
}

fn written(steps: Vec<Step>) -> SimDisk {
    let disk = disk(1);
    let count = steps.len();
    assert_eq!(run(&mut SimIo::new(&disk), steps), Some(count));
    disk
}

#[test]
fn a_flipped_bit_is_reported_as_corruption_or_loses_nothing() {
    let appends = (1..5).map(|kind| Step::Append(vec![record(kind, 900 * usize::from(kind)), record(kind + 10, 3)]));
    let disk = written(appends.chain([Step::CommitMarker]).collect());
    let bytes = disk.file(&journal_path(Path::new(DIRECTORY))).expect("the journal");
    let intact = recover(&bytes).expect("whole").records;
    assert_eq!(intact.len(), 8);
    let mut rejected = 0;
    let mut flipped = bytes.clone();
    for at in 0..bytes.len() {
        flipped[at] ^= 1 << (at % 8);
        match recover(&flipped) {
            Ok(recovered) => assert_eq!(recovered.records, intact, "byte {at}"),
            Err(MetadataError::Corrupt(_)) => rejected += 1,
            Err(other) => panic!("byte {at}: {other:?}"),
        }
        flipped[at] ^= 1 << (at % 8);
    }
    let covered: usize = 5 * 48 + intact.iter().map(|record| record.bytes.len() + 6).sum::<usize>();
    assert_eq!(rejected, covered, "every byte of every acknowledged frame is checked, including the base frame");
}

#[test]
fn without_a_commit_marker_only_the_last_append_can_be_mistaken_for_a_torn_one() {
    let disk = written((1..4).map(|kind| Step::Append(vec![record(kind, 10)])).collect());
    let path = journal_path(Path::new(DIRECTORY));
    let before = disk.snapshot();
    let size = disk.file(&path).expect("the journal").len() as u64;
    disk.flip_bit(&path, size - BLOCK_SIZE as u64 + 50, 1);
    let (_, found) = open(&mut SimIo::new(&disk), false).expect("a torn tail");
    assert_eq!(found, vec![record(1, 10), record(2, 10)]);
    disk.restore(&before);
    disk.flip_bit(&path, size - 2 * BLOCK_SIZE as u64 + 50, 1);
    assert!(matches!(open(&mut SimIo::new(&disk), false), Err(MetadataError::Corrupt(_))));
}

#[test]
fn a_missing_or_zero_length_file_is_reported_as_corruption() {
    let disk = written(vec![Step::Append(vec![record(1, 1)]), Step::CommitMarker]);
    let path = journal_path(Path::new(DIRECTORY));
    disk.put_file(&path, &[]);
    assert!(matches!(open(&mut SimIo::new(&disk), false), Err(MetadataError::Corrupt(_))));
    let mut io = SimIo::new(&disk);
    block_on(&mut io, |files| async move { files.remove_file(&journal_path(Path::new(DIRECTORY))).await }).expect("removed");
    assert!(matches!(open(&mut io, false), Err(MetadataError::Corrupt(_))));
    assert_eq!(open(&mut io, true).expect("a fresh directory").1, vec![]);
}

#[test]
fn a_newer_format_is_rejected_with_its_version() {
    let disk = written(vec![Step::Append(vec![record(1, 1)])]);
    let path = journal_path(Path::new(DIRECTORY));
    let mut bytes = disk.file(&path).expect("the journal");
    bytes[4] = 4;
    let crc = crate::protocol::records::crc32c::crc32c(&bytes[..44]);
    bytes[44..48].copy_from_slice(&crc.to_le_bytes());
    disk.put_file(&path, &bytes);
    assert_eq!(open(&mut SimIo::new(&disk), false).err(), Some(MetadataError::UnsupportedFormat(4)));
}

#[test]
fn all_appends_fail_after_a_failed_append() {
    for fault in [Fault::Torn, Fault::Error(IoError::NO_SPACE)] {
        let disk = disk(3);
        let mut io = SimIo::new(&disk);
        let (mut journal, _) = open(&mut io, true).expect("opens");
        disk.set_faults(FaultPlan::new().nth(OpKind::Write, "journal", 1, fault));
        let (failed, later) = block_on(&mut io, |files| async move {
            let failed = journal.append(&files, &[record(1, 5000)]).await;
            (failed, journal.append(&files, &[record(2, 1)]).await)
        });
        assert!(failed.is_err());
        assert_eq!(failed, later, "{fault:?}");
        assert_eq!(open(&mut io, false).expect("opens").1, vec![], "{fault:?}");
    }
}

#[test]
fn an_append_whose_sync_failed_is_durable_once_the_journal_is_reopened() {
    for seed in 0..8 {
        let disk = disk(seed);
        let mut io = SimIo::new(&disk);
        let (mut journal, _) = open(&mut io, true).expect("opens");
        disk.set_faults(FaultPlan::new().nth(OpKind::Sync, "journal", 1, Fault::SyncDropsDirty));
        assert!(block_on(&mut io, |files| async move { journal.append(&files, &[record(1, 20_000)]).await }).is_err());
        disk.kill();
        assert_eq!(open(&mut SimIo::new(&disk), false).expect("opens").1, vec![record(1, 20_000)]);
        disk.restart(seed);
        assert_eq!(open(&mut SimIo::new(&disk), false).expect("opens").1, vec![record(1, 20_000)], "seed {seed}");
    }
}

/// Other code may have used up all file descriptors by the time the next command arrives.
#[test]
fn appends_succeed_when_no_file_descriptors_are_left() {
    let disk = disk(3);
    let mut io = SimIo::new(&disk);
    let (mut journal, _) = open(&mut io, true).expect("opens");
    let none_left = || FaultPlan::new().chance(OpKind::Open, "", 1.0, Fault::Error(IoError::OUT_OF_FILES));
    let (short, plenty) = (disk.clone(), disk.clone());
    let results = block_on(&mut io, |files| async move {
        short.set_faults(none_left());
        let first = journal.append(&files, &[record(1, 10)]).await;
        let rejected = journal.rewrite(&files, &[record(2, 10)]).await;
        let second = journal.append(&files, &[record(3, 10)]).await;
        plenty.set_faults(FaultPlan::new());
        let rewritten = journal.rewrite(&files, &[record(4, 10)]).await;
        short.set_faults(none_left());
        [first, rejected, second, rewritten, journal.append(&files, &[record(5, 10)]).await]
    });
    assert_eq!(results, [Ok(()), Err(IoError::OUT_OF_FILES), Ok(()), Ok(()), Ok(())]);
    disk.set_faults(FaultPlan::new());
    assert_eq!(open(&mut io, false).expect("opens").1, vec![record(4, 10), record(5, 10)]);
}
