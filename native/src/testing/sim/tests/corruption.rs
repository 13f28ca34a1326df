//! Bit flips in every kind of file. Corruption must fail recovery, be reported to the reader, or be repaired. It must never
//! be treated as valid data or as an empty log (durability.md rules 4, 6, 7). The tests for anomaly rows 17, 18 and 25 use
//! these helpers.

use super::fixture::{Fixture, Response, batch_of, id};
use crate::io::disk::sim::{DiskSnapshot, Fault, FaultPlan, OpKind, SimDisk, SimIo};
use crate::io::disk::task::block_on;
use crate::io::{BLOCK_SIZE, IoError, Op};
use crate::protocol::records::batch::split_batches;
use crate::storage::journal::ab_file::AbFile;
use crate::storage::journal::checkpoint::{CHECKPOINT_MAGIC, Checkpoint};
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::Offset;
use crate::storage::types::partition_record::PartitionRecord;
use crate::storage::{OpenError, ReadError};
use crate::testing::sim::harness::small_log;
use std::path::Path;

/// A cleanly closed log and a snapshot of its disk. No shard is running.
pub struct ClosedLog {
    pub fixture: Fixture,
    pub snapshot: DiskSnapshot,
    /// The stored batches of `id(1)` by base offset.
    pub stored: Vec<(u64, Vec<u8>)>,
}

/// Writes twenty 2 KB batches to `id(1)` and five small ones to `id(2)`, then closes the store.
pub fn closed_log(config: LogConfig) -> ClosedLog {
    let mut fixture = Fixture::with_partition(1, config);
    fixture.create(id(2), small_log());
    fixture.append_each(id(1), 0..20, 2000);
    fixture.append_each(id(2), 100..105, 100);
    let stored = fixture.batches(id(1)).into_iter().map(|(header, bytes)| (header.base_offset as u64, bytes)).collect();
    fixture.close();
    let snapshot = fixture.disk.snapshot();
    ClosedLog { fixture, snapshot, stored }
}

impl ClosedLog {
    /// Restores the disk snapshot and flips one bit.
    pub fn flip(&mut self, path: &Path, position: u64, bit: u8) {
        self.fixture.disk.restore(&self.snapshot);
        self.fixture.disk.flip_bit(path, position, bit);
    }

    pub fn size_of(&self, path: &Path) -> u64 {
        self.fixture.disk.restore(&self.snapshot);
        self.fixture.disk.file(path).map_or(0, |bytes| bytes.len() as u64)
    }

    /// Reads every offset separately, asserts that all returned data is intact, and returns the offsets reported as `Corrupt`.
    pub fn corrupt_offsets(&mut self) -> Vec<u64> {
        let mut corrupt = Vec::new();
        for (base, stored) in self.stored.clone() {
            match self.fixture.read(id(1), base) {
                Ok(bytes) => {
                    let mut batches = split_batches(&bytes).map(|batch| batch.expect("whole batches"));
                    assert!(batches.next() == Some(stored.as_slice()), "offset {base} returned the wrong bytes");
                    for (index, batch) in batches.enumerate() {
                        let (_, expected) = &self.stored[base as usize + 1 + index];
                        assert!(batch == expected.as_slice(), "a batch after offset {base} has the wrong bytes");
                    }
                }
                Err(ReadError::Corrupt { .. }) => corrupt.push(base),
                Err(error) => panic!("offset {base}: {error:?}"),
            }
        }
        corrupt
    }
}

#[test]
fn bit_flip_in_a_checkpoint_or_superblock_is_repaired_or_fails_recovery() {
    let mut closed_log = closed_log(small_log());
    let paths = closed_log.fixture.paths();
    let mut repaired = 0;
    for path in ["superblock.a", "superblock.b", "checkpoint/00000.a", "checkpoint/00000.b"].map(|name| paths.root.join(name)) {
        let size = closed_log.size_of(&path);
        for position in (0..size).step_by(7) {
            closed_log.flip(&path, position, (position % 8) as u8);
            match closed_log.fixture.try_open() {
                Ok(()) => {
                    assert_eq!(closed_log.corrupt_offsets(), Vec::<u64>::new(), "{path:?} at {position}");
                    repaired += 1;
                }
                // Only a checkpoint may fail recovery. Both superblock copies belong to this incarnation, so either one is
                // enough.
                Err(OpenError::Corrupt(_)) if path.starts_with(paths.checkpoints()) => {}
                Err(error) => panic!("{path:?} at {position}: {error:?}"),
            }
        }
    }
    assert!(repaired > 0);
}

#[test]
fn losing_both_superblock_copies_is_not_treated_as_a_fresh_directory() {
    let mut closed_log = closed_log(small_log());
    let root = closed_log.fixture.paths().root;
    closed_log.fixture.disk.restore(&closed_log.snapshot);
    for name in ["superblock.a", "superblock.b"] {
        if closed_log.fixture.disk.file(&root.join(name)).is_some() {
            closed_log.fixture.disk.set_file_size(&root.join(name), 0);
        }
    }
    assert!(matches!(closed_log.fixture.try_open(), Err(OpenError::Corrupt(_))));
}

#[test]
fn empty_journal_or_checkpoint_file_is_reported_as_corrupt() {
    let mut closed_log = closed_log(small_log());
    let (root, journal) = (closed_log.fixture.paths().root, closed_log.fixture.journal_path());
    closed_log.fixture.disk.restore(&closed_log.snapshot);
    closed_log.fixture.disk.set_file_size(&journal, 0);
    assert!(matches!(closed_log.fixture.try_open(), Err(OpenError::Corrupt(_))));
    closed_log.fixture.disk.restore(&closed_log.snapshot);
    for name in ["checkpoint/00000.a", "checkpoint/00000.b"] {
        closed_log.fixture.disk.set_file_size(&root.join(name), 0);
    }
    assert!(matches!(closed_log.fixture.try_open(), Err(OpenError::Corrupt(_))));
}

/// Recovery writes to segments before it reaches the point where it detects their damage.
#[test]
fn failed_recovery_leaves_the_damaged_segment_unchanged() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.checkpoint();
    fixture.append_each(id(1), 4..8, 1000);
    fixture.kill();
    let (snapshot, segment) = (fixture.disk.snapshot(), fixture.paths().log(&id(1), SegmentName::appended(Offset(0))));
    for damage in [SimDisk::remove_file, |disk: &SimDisk, path: &Path| disk.set_file_size(path, 1500)] {
        fixture.disk.restore(&snapshot);
        damage(&fixture.disk, &segment);
        let damaged = fixture.disk.file(&segment);
        for _ in 0..2 {
            let opened = fixture.try_open();
            assert!(matches!(opened, Err(OpenError::Corrupt(_))), "{opened:?}");
        }
        assert!(fixture.disk.file(&segment) == damaged);
    }
}

#[test]
fn bit_flip_in_any_durable_journal_write_fails_recovery() {
    let mut fixture = Fixture::with_partition(1, small_log());
    // A small batch lies in the header block, under that block's checksum. A large one has only its own CRC.
    for (content, size) in [(0, 1000), (1, 5000), (2, 1000)] {
        fixture.append(id(1), &batch_of(content, size));
    }
    // Let the journal go idle so that it writes its commit marker.
    fixture.run_until_idle();
    fixture.advance_ms(50);
    fixture.run_until_idle();
    let used = used_size(&fixture);
    fixture.kill();
    let snapshot = fixture.disk.snapshot();
    let journal = fixture.journal_path();
    let mut rejected = 0;
    for position in (4096..used).step_by(97) {
        fixture.disk.restore(&snapshot);
        fixture.disk.flip_bit(&journal, position, (position % 8) as u8);
        match fixture.try_open() {
            Ok(()) => fixture.assert_no_acked_data_lost(),
            Err(OpenError::Corrupt(_)) => rejected += 1,
            Err(error) => panic!("at {position}: {error:?}"),
        }
    }
    assert!(rejected > 40, "only {rejected} flips detected: the last journal write must be protected like the others");
}

/// Size of the journal up to its last non-zero block.
fn used_size(fixture: &Fixture) -> u64 {
    let bytes = fixture.disk.file(&fixture.journal_path()).expect("a journal");
    (bytes.iter().rposition(|byte| *byte != 0).expect("commits") as u64 + 1).next_multiple_of(4096)
}

#[test]
fn damaged_journal_sets_its_partitions_aside_when_enabled() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.checkpoint();
    fixture.append_each(id(1), 4..8, 1000);
    fixture.advance_ms(50);
    let used = used_size(&fixture);
    fixture.kill();
    let journal = fixture.journal_path();
    let snapshot = fixture.disk.snapshot();
    let mut is_rejected = |position: u64| {
        fixture.disk.restore(&snapshot);
        fixture.disk.flip_bit(&journal, position, 1);
        matches!(fixture.try_open(), Err(OpenError::Corrupt(_)))
    };
    let position =
        (4096..used).step_by(512).find(|position| is_rejected(*position)).expect("replay needs the last journal writes");
    fixture.disk.restore(&snapshot);
    fixture.disk.flip_bit(&journal, position, 1);
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged));
    assert_eq!(fixture.shard().report.damaged.len(), 1);
    // The missing batches are still unknown at every later start, so the damage is reported again.
    for _ in 0..2 {
        fixture.reopen_after_close();
        assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged));
    }
    fixture.close();
    fixture.harness.set_aside_corrupt = false;
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
}

/// Returns a fixture whose journal has a flipped bit that fails replay, and a snapshot of that disk.
fn damaged_journal() -> (Fixture, DiskSnapshot) {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..8, 1000);
    fixture.advance_ms(20);
    assert_eq!(fixture.store().counters().checkpoints, 0);
    fixture.kill();
    fixture.disk.flip_bit(&fixture.journal_path(), JOURNAL_START + 200, 1);
    let snapshot = fixture.disk.snapshot();
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
    fixture.disk.restore(&snapshot);
    (fixture, snapshot)
}

#[test]
fn damaged_journal_is_kept_for_repair() {
    let (mut fixture, _) = damaged_journal();
    let damaged = fixture.disk.file(&fixture.journal_path()).expect("a journal");
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    fixture.create(id(2), small_log());
    fixture.append_each(id(2), 0..50, 4000);
    for _ in 0..2 {
        fixture.reopen_after_close();
        assert_eq!(fixture.contents(id(2)).len(), 50);
        let journals = fixture.paths().journals();
        let kept = fixture.disk.files().into_iter().filter(|(path, _)| path.starts_with(&journals));
        let kept: Vec<bool> = kept.map(|(_, bytes)| bytes == damaged).collect();
        assert_eq!(kept, [true, false], "expected the damaged journal and the active one");
    }
}

#[test]
fn journal_set_aside_earlier_is_not_overwritten() {
    let (mut fixture, _) = damaged_journal();
    let older = fixture.journal_path().with_extension("damaged-1");
    fixture.disk.put_file(&older, b"older");
    let damaged = fixture.disk.file(&fixture.journal_path());
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    assert!(fixture.disk.file(&older).as_deref() == Some(b"older"));
    assert!(fixture.disk.file(&older.with_extension("damaged-2")) == damaged);
}

/// The next start must detect the damage again.
#[test]
fn failed_start_leaves_the_damaged_journal_in_place() {
    let (mut fixture, _) = damaged_journal();
    fixture.harness.set_aside_corrupt = true;
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Write, "checkpoint/", Fault::Error(IoError::NO_SPACE)));
    assert!(matches!(fixture.try_open(), Err(OpenError::Io { error: IoError::NO_SPACE, .. })));
    fixture.disk.set_faults(FaultPlan::new());
    fixture.harness.set_aside_corrupt = false;
    let rejected = fixture.try_open();
    assert!(matches!(&rejected, Err(OpenError::Corrupt(what)) if what.contains("is damaged")), "{rejected:?}");
}

/// An empty replacement journal would look like one in which nothing was acknowledged.
#[test]
fn crash_while_setting_a_journal_aside_leaves_no_empty_replacement() {
    let (mut fixture, snapshot) = damaged_journal();
    let mut recover_with_crash = |count: Option<u64>| {
        fixture.disk.restore(&snapshot);
        fixture.harness.set_aside_corrupt = true;
        let first = fixture.disk.boundaries();
        if let Some(count) = count {
            fixture.disk.crash_after(count);
        }
        let opened = fixture.try_open();
        let boundaries = fixture.disk.boundaries() - first;
        if let Some(count) = count {
            assert!(opened.is_err(), "power is lost during recovery");
            fixture.lose_power(count);
            fixture.harness.set_aside_corrupt = false;
            assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))), "crash at {count}");
            fixture.harness.set_aside_corrupt = true;
            fixture.open();
        }
        assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged), "crash at {count:?}");
        boundaries
    };
    let boundaries = recover_with_crash(None);
    assert!(boundaries > 10);
    for count in 0..boundaries {
        recover_with_crash(Some(count));
    }
}

#[test]
fn journal_with_a_bad_block_is_set_aside_when_enabled() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..8, 1000);
    fixture.kill();
    fixture.disk.set_faults(FaultPlan::new().bad_block(".journal", JOURNAL_START));
    assert!(matches!(fixture.try_open(), Err(OpenError::Io { error: IoError::MEDIA, .. })));
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged));
}

#[test]
fn bad_block_after_the_last_journal_write_does_not_prevent_startup() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..8, 1000);
    fixture.kill();
    let end = used_size(&fixture);
    fixture.disk.set_faults(FaultPlan::new().bad_block(".journal", end + BLOCK_SIZE as u64));
    fixture.open();
    fixture.assert_no_acked_data_lost();
}

#[test]
fn either_checkpoint_copy_is_enough_after_a_restart() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.reopen_after_close();
    fixture.kill();
    let snapshot = fixture.disk.snapshot();
    for copy in ["00000.a", "00000.b"] {
        fixture.disk.restore(&snapshot);
        fixture.disk.set_faults(FaultPlan::new().bad_block(copy, 0));
        fixture.open();
        assert_eq!(fixture.contents(id(1)), [0, 1, 2, 3], "without {copy}");
    }
}

#[test]
fn bad_block_in_one_superblock_copy_does_not_prevent_startup() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.kill();
    let snapshot = fixture.disk.snapshot();
    for copy in ["superblock.a", "superblock.b"] {
        fixture.disk.restore(&snapshot);
        fixture.disk.set_faults(FaultPlan::new().bad_block(copy, 0));
        fixture.open();
        fixture.reopen_after_power_loss(1);
        fixture.assert_no_acked_data_lost();
    }
}

#[test]
fn partition_known_only_to_a_damaged_journal_is_set_aside_too() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.append_each(id(1), 0..4, 1000);
    fixture.checkpoint();
    // This partition is not in any checkpoint yet.
    fixture.create(id(2), small_log());
    fixture.append_each(id(2), 0..6, 1000);
    // Wait until the last journal write has its commit marker.
    fixture.advance_ms(100);
    assert_eq!(fixture.store().counters().checkpoints, 1);
    let used = used_size(&fixture);
    fixture.kill();
    let journal = fixture.journal_path();
    let snapshot = fixture.disk.snapshot();
    let mut rejected = 0;
    for position in (4096..used).step_by(512) {
        fixture.disk.restore(&snapshot);
        fixture.disk.flip_bit(&journal, position, 1);
        fixture.harness.set_aside_corrupt = false;
        if matches!(fixture.try_open(), Err(OpenError::Corrupt(_))) {
            rejected += 1;
            fixture.harness.set_aside_corrupt = true;
            fixture.open();
            assert_eq!(fixture.read(id(2), 0), Err(ReadError::Damaged), "flipped at {position}");
        } else {
            fixture.assert_no_acked_data_lost();
        }
    }
    assert!(rejected > 3, "{rejected}");
}

/// Modifies a partition's entry in the newest checkpoint and writes it with a valid checksum, simulating a bug.
fn tamper_with_checkpoint(fixture: &mut Fixture, modify: fn(&mut PartitionRecord)) {
    let directory = fixture.paths().checkpoints();
    let mut io = SimIo::new(&fixture.disk);
    let written = block_on(&mut io, |files| async move {
        let mut ab_file = AbFile::new(CHECKPOINT_MAGIC, &directory, "00000");
        let copies = ab_file.read(&files).await?;
        let mut checkpoint = Checkpoint::decode(&copies.valid[0].payload).expect("a checkpoint");
        checkpoint.partitions.iter_mut().filter(|record| record.id == id(1)).for_each(modify);
        ab_file.write(&files, &checkpoint.encode()).await
    });
    written.expect("written");
}

#[test]
fn partition_inconsistent_with_the_journal_does_not_affect_others() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.create(id(2), small_log());
    fixture.append_each(id(1), 0..2, 1000);
    fixture.checkpoint();
    for content in 2..8 {
        fixture.append(id(1), &batch_of(content, 500));
        fixture.append(id(2), &batch_of(content, 500));
    }
    fixture.kill();
    tamper_with_checkpoint(&mut fixture, |record| record.recovery_point += 1);
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
    fixture.harness.set_aside_corrupt = true;
    for _ in 0..3 {
        fixture.open();
        assert_eq!(fixture.read(id(1), 0), Err(ReadError::Damaged));
        assert_eq!(
            fixture.contents(id(2)),
            (2..8).collect::<Vec<u64>>(),
            "its journal entries after the first bad one are still replayed"
        );
        fixture.close();
    }
}

/// If an operator removed the directory, the topic must still be deletable and the other topics must be served.
#[test]
fn topic_with_a_missing_directory_can_be_deleted() {
    let mut fixture = Fixture::with_partition(1, small_log());
    fixture.create(id(2), small_log());
    fixture.append(id(1), &batch_of(1, 100));
    fixture.close();
    let removal = Op::Rename { from: fixture.paths().partition(&id(1)), to: "/elsewhere".into() };
    block_on(&mut SimIo::new(&fixture.disk), |files| async move { files.call(removal).await }).expect("the directory exists");
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    let request_id = fixture.request_delete(id(1));
    assert_eq!((fixture.await_response(request_id), fixture.offline), (Response::Done, None));
    fixture.append(id(2), &batch_of(2, 100));
    fixture.close();
    fixture.harness.set_aside_corrupt = false;
    fixture.open();
    assert_eq!(fixture.contents(id(2)), vec![2]);
}
