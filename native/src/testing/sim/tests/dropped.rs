//! A replica keeps the records that it drops although they may have been acknowledged (durability.md rule 49), and a node of a
//! cluster starts with a damaged journal or checkpoint (rule 50).

use super::fixture::{Fixture, Response, buffered, contents_of, id};
use super::replica_fixture::{leaders_batch, role};
use crate::io::disk::sim::{Fault, FaultPlan, OpKind};
use crate::io::{BLOCK_SIZE, IoError};
use crate::storage::journal::entry::EntryKind;
use crate::storage::journal::header::{HeaderBlock, Incarnation, decode_block};
use crate::storage::log::config::LogConfig;
use crate::storage::replica::RoleAssignment;
use crate::storage::types::Offset;
use crate::storage::{OpenError, PartitionOp, StoreError};
use crate::testing::sim::harness::small_log;
use std::path::PathBuf;

/// Five batches fit a segment.
const SIZE: usize = 4500;

/// The intact header blocks of a journal, of any incarnation.
fn header_blocks(journal: &[u8]) -> impl Iterator<Item = HeaderBlock> + '_ {
    journal.as_chunks::<BLOCK_SIZE>().0.iter().zip((0..).step_by(BLOCK_SIZE)).filter_map(|(block, position)| {
        let incarnation =
            Incarnation { number: u64::from_le_bytes(block[8..16].try_into().ok()?), nonce: block[16..32].try_into().ok()? };
        decode_block(block, position, &incarnation)
    })
}

/// A follower with twelve batches of epoch 1. As far as it knows, the first two are committed.
fn follower(seed: u64, config: LogConfig) -> Fixture {
    let mut fixture = Fixture::replica(seed, config);
    fixture.harness.has_other_nodes = true;
    fixture.assign(&role(2, 1));
    fixture.copy(0..12, SIZE);
    fixture.leader_reports(2, 0);
    fixture.checkpoint();
    fixture
}

fn unclean(leader_epoch: i32) -> RoleAssignment {
    RoleAssignment { unclean_epoch: leader_epoch, ..role(3, leader_epoch) }
}

/// The names of the kept files after the partition's, and their contents.
fn kept(fixture: &Fixture) -> Vec<(String, Vec<u64>)> {
    let files = fixture.disk.files().into_iter().filter(|(path, _)| path.starts_with(fixture.paths().dropped()));
    let named = files.map(|(path, bytes)| (path.to_str().unwrap().split_once('.').unwrap().1.to_owned(), bytes));
    named.filter(|(name, _)| name != "log.partial").map(|(name, bytes)| (name, contents_of(&bytes))).collect()
}

fn file(name: &str, contents: std::ops::Range<u64>) -> (String, Vec<u64>) {
    (name.to_owned(), contents.collect())
}

#[test]
fn only_a_truncation_that_may_drop_acknowledged_records_keeps_them() {
    let mut fixture = follower(1, small_log());
    // An unclean election came before the records were written, and a clean one after.
    fixture.assign(&RoleAssignment { unclean_epoch: 1, ..role(3, 2) });
    assert_eq!((fixture.cut(11), kept(&fixture)), (Response::Done, vec![]));
    fixture.assign(&unclean(3));
    assert_eq!((fixture.cut(4), kept(&fixture)), (Response::Done, vec![file("truncated.1.4-10.log", 4..11)]));
    // The leader lacks records of its own epoch.
    fixture.copy(4..6, SIZE);
    assert_eq!((fixture.cut(5), kept(&fixture).pop()), (Response::Done, Some(file("truncated.3.5-5.log", 5..6))));
}

#[test]
fn a_reset_keeps_neither_what_the_leader_has_deleted_nor_what_it_has() {
    let reset = |to, matched_end: Option<u64>| {
        let mut fixture = follower(2, small_log());
        fixture.assign(&unclean(2));
        matched_end.into_iter().for_each(|end| fixture.store().allow_rebuild(0, Offset(end)));
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Reset { to: Offset(to) }), Response::Done);
        kept(&fixture)
    };
    assert_eq!(reset(0, None), [file("truncated.1.0-11.log", 0..12)]);
    assert_eq!(reset(7, None), [file("truncated.1.7-11.log", 7..12)]);
    assert_eq!(reset(0, Some(10)), [file("truncated.1.10-11.log", 10..12)]);
    assert_eq!([reset(20, None), reset(0, Some(12))], [[], []]);
}

/// Cuts the power at every crash point of the operation. Every record must then be in the log or in a kept file.
fn crash_at_every_point(config: LogConfig, op: PartitionOp) {
    for point in 0.. {
        let mut fixture = follower(point, config);
        fixture.assign(&unclean(2));
        fixture.store().set_being_replaced(0, true);
        fixture.disk.crash_after(point);
        fixture.request_partition_op(id(1), op);
        fixture.run_until_idle_or_power_loss();
        let is_complete = fixture.disk.has_power();
        fixture.reopen_after_power_loss(point);
        let files = fixture.disk.files();
        let logs: Vec<_> = files.iter().filter(|(path, _)| path.extension().is_some_and(|suffix| suffix == "log")).collect();
        for offset in 0..12 {
            let batch = leaders_batch(offset, 1, SIZE);
            let is_stored = logs.iter().any(|(_, bytes)| bytes.chunks(batch.len()).any(|stored| stored == batch));
            assert!(is_stored, "{op:?}: offset {offset} is lost at crash point {point}");
        }
        if is_complete {
            return assert!(!kept(&fixture).is_empty());
        }
    }
}

#[test]
fn the_records_are_kept_before_they_are_dropped_whenever_the_power_is_cut() {
    crash_at_every_point(small_log(), PartitionOp::Truncate { to: Offset(3) });
    crash_at_every_point(buffered(), PartitionOp::Reset { to: Offset(0) });
    crash_at_every_point(small_log(), PartitionOp::Delete);
}

#[test]
fn a_full_disk_fails_the_truncation_and_leaves_the_log_as_it_was() {
    let mut fixture = follower(3, small_log());
    fixture.assign(&unclean(2));
    fixture.disk.set_faults(FaultPlan::new().always(OpKind::Allocate, "", Fault::Error(IoError::NO_SPACE)));
    assert_eq!(fixture.cut(4), Response::Failed(StoreError::Io(IoError::NO_SPACE)));
    assert_eq!((fixture.offsets().log_end, fixture.offline), (Offset(12), None));
    assert!(!fixture.disk.files().keys().any(|path| path.starts_with(fixture.paths().dropped())));
    fixture.disk.set_faults(FaultPlan::new());
    assert_eq!((fixture.cut(4), kept(&fixture).len()), (Response::Done, 1));
}

#[test]
fn a_replaced_replica_keeps_its_segments_unless_a_leader_has_accepted_it_since_the_last_unclean_election() {
    for (assignment, is_accepted, is_replaced, kept_count) in
        [(unclean(2), false, true, 3), (unclean(2), true, true, 0), (role(3, 2), false, true, 0), (unclean(2), false, false, 0)]
    {
        let mut fixture = follower(4, small_log());
        fixture.assign(&assignment);
        if is_accepted {
            fixture.leader_reports(2, 0);
        }
        fixture.store().set_being_replaced(0, is_replaced);
        assert_eq!((fixture.partition_op(id(1), PartitionOp::Delete), kept(&fixture).len()), (Response::Done, kept_count));
    }
}

/// A stopped follower whose journal alone holds offsets 12 to 15, each in a write of its own.
fn with_journaled_batches(seed: u64, then: impl FnOnce(&mut Fixture)) -> Fixture {
    let mut fixture = follower(seed, small_log());
    (12..16).for_each(|offset| fixture.copy(offset..offset + 1, SIZE));
    then(&mut fixture);
    fixture.kill();
    fixture
}

fn damage_batch(fixture: &Fixture, offset: u64) {
    let (journal, batch) = (fixture.disk.file(&fixture.journal_path()).unwrap(), leaders_batch(offset, 1, SIZE));
    let position = journal.windows(100).position(|bytes| bytes == &batch[..100]).unwrap();
    fixture.disk.flip_bit(&fixture.journal_path(), position as u64 + 200, 0);
}

fn has_kept(fixture: &Fixture, offset: u64) -> bool {
    let batch = leaders_batch(offset, 1, SIZE);
    let mut files = fixture.disk.files().into_iter().filter(|(path, _)| path.starts_with(fixture.paths().dropped()));
    files.any(|(_, bytes)| bytes.windows(batch.len()).any(|stored| stored == batch))
}

fn damaged_journals(fixture: &Fixture) -> Vec<PathBuf> {
    fixture.disk.files().into_keys().filter(|path| path.to_str().unwrap().contains(".damaged-")).collect()
}

#[test]
fn a_damaged_journal_leaves_a_prefix_and_keeps_the_rest_whenever_the_power_is_cut() {
    let mut fixture = with_journaled_batches(5, |_| {});
    damage_batch(&fixture, 13);
    let damaged = fixture.disk.snapshot();
    for point in 0.. {
        fixture.disk.restore(&damaged);
        fixture.disk.crash_after(point);
        let is_complete = fixture.try_open().is_ok() && fixture.disk.has_power();
        if is_complete {
            assert_eq!((fixture.offsets().log_end, fixture.shard().report.damaged.len()), (Offset(13), 1));
        }
        fixture.reopen_after_power_loss(point);
        assert!(
            fixture.offsets().log_end == Offset(13) || fixture.partition(id(1)).lifecycle().is_quarantined(),
            "crash point {point}"
        );
        assert!(has_kept(&fixture, 14) && has_kept(&fixture, 15) && damaged_journals(&fixture).len() == 1, "crash point {point}");
        fixture.kill();
        if is_complete {
            break;
        }
    }
}

#[test]
fn a_replica_that_was_truncated_after_the_damaged_write_is_quarantined() {
    let mut fixture = with_journaled_batches(6, |fixture| {
        fixture.assign(&role(3, 2));
        assert_eq!(fixture.cut(8), Response::Done);
    });
    damage_batch(&fixture, 13);
    fixture.open();
    assert!(fixture.partition(id(1)).lifecycle().is_quarantined());
}

#[test]
fn a_replica_whose_truncation_entry_is_unreadable_has_the_records_that_it_reports_or_knows_that_it_does_not() {
    for point in 0.. {
        let mut fixture = follower(point, small_log());
        fixture.assign(&role(3, 2));
        fixture.disk.crash_after(point);
        fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(11) });
        for offset in 11..13 {
            fixture.run_until_idle_or_power_loss();
            if fixture.disk.has_power() {
                fixture.receive(offset, 2, SIZE);
            }
        }
        fixture.run_until_idle_or_power_loss();
        let is_complete = fixture.disk.has_power();
        if is_complete {
            fixture.kill();
        } else {
            fixture.lose_power(point);
        }
        let journal = fixture.disk.file(&fixture.journal_path()).unwrap();
        for block in header_blocks(&journal).filter(|block| block.entries.iter().any(|entry| entry.kind == EntryKind::Truncate)) {
            fixture.disk.flip_bit(&fixture.journal_path(), block.header.position + 20, 0);
        }
        fixture.open();
        let (files, topics) = (fixture.disk.files(), fixture.paths().topics());
        let log = fixture.partition(id(1));
        let is_stored = |offset: u64| {
            let batch = leaders_batch(offset, log.epochs().epoch_of(offset as i64).unwrap(), SIZE);
            let mut segments = files.iter().filter(|(path, _)| path.starts_with(&topics));
            segments.any(|(_, bytes)| bytes.chunks(batch.len()).any(|stored| stored == batch))
        };
        assert!(
            log.lifecycle().is_quarantined() || !log.damage().segments_with_holes.is_empty() || (0..log.end().0).all(is_stored),
            "crash point {point}"
        );
        if is_complete {
            break;
        }
    }
}

#[test]
fn a_damaged_journal_stops_the_start_if_a_partition_in_it_has_no_other_replica() {
    let mut fixture = Fixture::replica(7, small_log());
    fixture.harness.has_other_nodes = true;
    fixture.create(id(2), small_log());
    fixture.assign(&role(2, 1));
    fixture.run_until_idle();
    (0..3).for_each(|offset| fixture.copy(offset..offset + 1, SIZE));
    fixture.kill();
    damage_batch(&fixture, 1);
    assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
    fixture.harness.set_aside_corrupt = true;
    fixture.open();
    assert!(fixture.partition(id(2)).lifecycle().is_quarantined());
    assert_eq!(fixture.offsets().log_end, Offset(1));
}

#[test]
fn damaged_checkpoints_or_a_damaged_first_block_quarantine_the_replicas_and_missing_files_stop_the_start() {
    for names in [&["checkpoint/00000.a", "checkpoint/00000.b"][..], &["journal/00000.journal"]] {
        let mut fixture = with_journaled_batches(8, |_| {});
        let (intact, root) = (fixture.disk.snapshot(), fixture.paths().root);
        names.iter().for_each(|name| fixture.disk.remove_file(&root.join(name)));
        assert!(matches!(fixture.try_open(), Err(OpenError::Corrupt(_))));
        fixture.disk.restore(&intact);
        names.iter().for_each(|name| fixture.disk.flip_bit(&root.join(name), 10, 0));
        fixture.open();
        fixture.reopen_after_kill();
        assert!(fixture.partition(id(1)).lifecycle().is_quarantined() && damaged_journals(&fixture).len() == 1);
        fixture.assign(&unclean(2));
        fixture.store().set_being_replaced(0, true);
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Delete), Response::Done);
        assert!((0..12).all(|offset| has_kept(&fixture, offset)));
    }
}

#[test]
fn a_replica_keeps_its_log_if_the_metadata_has_lost_its_topic() {
    let mut fixture = with_journaled_batches(9, |_| {});
    fixture.harness.catalog.live.clear();
    fixture.open();
    assert_eq!(fixture.offsets().log_end, Offset(16));
}

#[test]
fn any_mix_of_old_and_new_files_starts_with_a_prefix_of_the_log_or_quarantines_it() {
    let mut fixture = with_journaled_batches(10, |_| {});
    let old = fixture.disk.files();
    for offset in 16..19 {
        fixture.open();
        fixture.assign(&role(2, 1));
        fixture.copy(offset..offset + 1, SIZE);
        fixture.kill();
    }
    let (new, parts) = (fixture.disk.snapshot(), ["superblock", "checkpoint", "journal", "topics"]);
    for mix in 0..16 {
        fixture.disk.restore(&new);
        let is_old = |path: &str| parts.iter().enumerate().any(|(bit, part)| mix >> bit & 1 == 1 && path.contains(part));
        let files = old.iter().filter(|(path, _)| is_old(path.to_str().unwrap()));
        files.for_each(|(path, bytes)| fixture.disk.put_file(path, bytes));
        fixture.open();
        // The controller rejects a start count that it has seen.
        assert!(fixture.shard().incarnation == 5 || mix & 3 == 3, "mix {mix}");
        let log = fixture.partition(id(1));
        assert!(log.lifecycle().is_quarantined() || log.end() >= Offset(12), "mix {mix}");
        fixture.kill();
    }
}

#[test]
fn a_reset_on_a_disk_that_cannot_create_the_next_segment_leaves_the_shard_online() {
    let mut fixture = follower(1, small_log());
    assert_eq!(fixture.partition_op(id(1), PartitionOp::Reset { to: Offset(20) }), Response::Done);
    super::full_disk::fill(&fixture.disk);
    fixture.receive(20, 1, SIZE);
    fixture.run_until_idle();
    fixture.checkpoint();
    assert_eq!(fixture.offline, None);
}
