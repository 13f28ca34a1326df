//! Batches that a commit writes to their segment instead of the journal (docs/decisions/0037-large-commits-write-segments.md): what was
//! acknowledged is there after every kind of end, and a commit whose deposits did not arrive never was.

use super::bed::{batch_of, id, replicated, Answer, Bed};
use crate::io::sim::{Fault, FaultPlan, OpKind, SimDisk};
use crate::io::IoError;
use crate::log::config::LogConfig;
use crate::simulation::rig::{small_config, small_log};
use crate::store::{AppendError, Control, FencedBy, OpenError, ReadError, StoreConfig};
use std::path::Path;

/// No multiple of a block, and enough for a deposit by itself.
const BATCH: usize = 9_001;

/// One partition with a batch. Nothing is written, and no record comes, for being old.
fn fresh(seed: u64) -> Bed {
    let ages = StoreConfig { write_age_max_ms: 600_000, checkpoint_age_max_ms: 600_000, ..small_config() };
    let mut bed = Bed::with_config(seed, StoreConfig { deposit_size_min: 4 << 10, ..ages });
    bed.create(id(1), large_segments());
    bed.append(id(1), &batch_of(0, 100));
    bed
}

fn large_segments() -> LogConfig {
    LogConfig { segment_size_max: 2 << 20, ..small_log() }
}

/// It has two, its segment is known to both copies of the record, and written up to a whole block: commits write to it from now on.
fn begin(seed: u64) -> Bed {
    let mut bed = fresh(seed);
    bed.reopen_after_close();
    fill_a_block(&mut bed, 1);
    bed
}

fn fill_a_block(bed: &mut Bed, partition: u8) {
    bed.append(id(partition), &batch_of(1, BATCH));
    assert!(bed.run_until(|bed| bed.partition(id(partition)).deposit_start(0).is_some_and(|start| start > 0)));
}

fn append(bed: &mut Bed, contents: std::ops::Range<u64>) {
    let before = bed.disk.deposits();
    let count = contents.end - contents.start;
    bed.append_each(id(1), contents, BATCH);
    assert_eq!(bed.disk.deposits() - before, count, "each commit made one");
}

#[test]
fn a_power_cut_at_any_moment_loses_nothing_that_was_acknowledged() {
    let run = |crash_after: Option<u64>| {
        let mut bed = begin(5);
        let first = bed.disk.boundaries();
        if let Some(count) = crash_after {
            bed.disk.crash_after(count);
        }
        for content in 2..10 {
            bed.offer(id(1), &batch_of(content, BATCH));
            bed.run_until(|bed| !bed.disk.has_power() || bed.acks.len() as u64 > content / 2);
        }
        bed.settle_while_powered();
        let boundaries = bed.disk.boundaries() - first;
        (bed, boundaries)
    };
    let (bed, boundaries) = run(None);
    assert!(bed.disk.deposits() > 3 && boundaries > 20, "{} deposits, {boundaries} moments", bed.disk.deposits());
    for count in 0..boundaries {
        for seed in 0..2 {
            let (mut bed, _) = run(Some(count));
            bed.reopen_after_power_loss(count + 1000 * seed);
            bed.assert_acknowledged_is_there();
            // And it goes on from there.
            bed.append(id(1), &batch_of(50, BATCH));
            bed.reopen_after_power_loss(count);
            bed.assert_acknowledged_is_there();
        }
    }
}

#[test]
fn the_journal_has_notes_in_the_place_of_batches() {
    let mut bed = begin(1);
    let before = bed.store().journal_counters().bytes;
    append(&mut bed, 2..10);
    let written = bed.store().journal_counters().bytes - before;
    // A header with its notes, and up to one block of the batch's end.
    assert!(written <= 8 * (2 * 4096), "{written} bytes for 8 batches of {BATCH}");
}

#[test]
fn what_was_cut_is_not_written_over_what_came_in_its_place() {
    for seed in 0..12 {
        let mut bed = begin(seed);
        // Small ones, whose bytes are in the journal: replay writes them again, up to the cut.
        bed.append_each(id(1), 2..12, 1500);
        bed.truncate(id(1), 4);
        let before = bed.disk.deposits();
        bed.append_each(id(1), 20..24, BATCH);
        assert_eq!(bed.disk.deposits(), before, "no record knows of the cut");
        bed.reopen_after_kill();
        assert_eq!(bed.contents(id(1)), [0, 1, 2, 3, 20, 21, 22, 23], "seed {seed}");
    }
}

#[test]
fn what_deposits_brought_and_a_cut_took_stays_gone() {
    for seed in 0..12 {
        let mut bed = begin(seed);
        append(&mut bed, 2..7);
        bed.truncate(id(1), 3);
        bed.append_each(id(1), 20..22, 700);
        for end in [Bed::reopen_after_kill, |bed: &mut Bed| bed.reopen_after_power_loss(9)] {
            end(&mut bed);
            assert_eq!(bed.contents(id(1)), [0, 1, 2, 20, 21], "seed {seed}");
        }
    }
}

#[test]
fn a_segment_that_no_record_knows_takes_none() {
    for seed in 0..12 {
        let mut bed = begin(seed);
        bed.append_each(id(1), 2..5, BATCH);
        let handle = bed.handle(id(1));
        assert!(bed.partition(id(1)).segments.len() == 1);
        // The next one begins with this batch: its name is not durable yet.
        bed.append(id(1), &batch_of(4, 200 << 10));
        while bed.store().partition(handle).is_some_and(|state| state.segments.len() == 1) {
            bed.append(id(1), &batch_of(5, 200 << 10));
        }
        let before = bed.disk.deposits();
        bed.append_each(id(1), 30..33, BATCH);
        assert_eq!(bed.disk.deposits(), before, "seed {seed}");
        bed.reopen_after_power_loss(seed);
        bed.assert_acknowledged_is_there();
    }
}

#[test]
fn what_a_killed_process_left_unsynced_is_taken_only_when_it_is_durable() {
    let mut taken_unsynced = 0;
    for seed in 0..80 {
        let mut bed = begin(seed);
        append(&mut bed, 2..4);
        bed.offer(id(1), &batch_of(4, BATCH));
        bed.turn();
        // Up to here journal and segment may have got any part of the commit.
        (0..seed % 3).for_each(|_| _ = bed.disk.step());
        bed.die();
        let was_unsynced = bed.disk.has_unsynced(&bed.paths().log(&id(1), 0));
        bed.open();
        let found = bed.contents(id(1));
        assert!(found == [0, 1, 2, 3] || found == [0, 1, 2, 3, 4], "seed {seed}: {found:?}");
        taken_unsynced += usize::from(was_unsynced && found.len() == 5);
        bed.reopen_after_power_loss(seed);
        assert_eq!(bed.contents(id(1)), found, "seed {seed}");
    }
    assert!(taken_unsynced > 3, "{taken_unsynced} starts found a commit that was whole and not durable");
}

#[test]
fn a_deposit_that_fails_is_a_commit_that_fails() {
    for fault in [Fault::Error(IoError::MEDIA), Fault::Short, Fault::Torn] {
        for seed in 0..6 {
            let mut bed = begin(seed);
            append(&mut bed, 2..4);
            bed.disk.set_faults(FaultPlan::new().nth(OpKind::Write, ".log", 1, fault));
            let doubtful = bed.offer(id(1), &batch_of(4, BATCH));
            let behind = bed.offer(id(1), &batch_of(5, 100));
            assert!(bed.run_until(|bed| bed.fenced.is_some()), "the failure goes unnoticed");
            assert_eq!(bed.fenced, Some(FencedBy::Segment));
            bed.pass_ms(500);
            for ticket in [doubtful, behind] {
                assert!(!matches!(bed.answered(ticket), Some(Answer::Appended(_))), "{fault:?}, seed {seed}");
            }
            assert_eq!(bed.refusal(id(1), &batch_of(90, 100)), AppendError::Fenced);
            bed.reopen_after_power_loss(seed);
            bed.assert_acknowledged_is_there();
        }
    }
}

#[test]
fn old_segments_go_while_commits_write_to_new_ones() {
    for seed in 0..12 {
        let mut bed = begin(seed);
        append(&mut bed, 2..7);
        assert_eq!(bed.control(id(1), Control::LogStart { to: 5 }), Answer::Done);
        append(&mut bed, 7..9);
        bed.reopen_after_power_loss(seed);
        assert_eq!(bed.contents(id(1)).last(), Some(&8), "seed {seed}");
    }
}

/// The shard goes on to end what is under way, and everything is served.
#[test]
fn a_fence_for_another_partition_leaves_a_commit_its_deposits() {
    for seed in 0..60 {
        let mut bed = begin(seed);
        bed.create(id(2), replicated());
        let other = bed.paths().partition(&id(2)).display().to_string();
        bed.disk.set_faults(FaultPlan::new().always(OpKind::Write, &other, Fault::Error(IoError::MEDIA)));
        for content in 2..8 {
            bed.offer(id(1), &batch_of(content, BATCH));
            if content == 2 + seed % 6 {
                bed.offer(id(2), &batch_of(90, 100));
            }
            bed.turn();
        }
        assert!(bed.run_until(|bed| bed.fenced.is_some()), "the failure goes unnoticed");
        bed.pass_ms(500);
        let end = bed.partition(id(1)).stable_end();
        assert_eq!(bed.contents(id(1)), (0..end).collect::<Vec<_>>(), "seed {seed}");
        bed.reopen_after_power_loss(seed);
        bed.assert_acknowledged_is_there();
    }
}

/// Two partitions, and a commit that writes to the segments of both. It is acknowledged, and the process ends before a later one says so.
fn without_a_witness(seed: u64) -> Bed {
    let mut bed = fresh(seed);
    bed.create(id(2), large_segments());
    bed.append(id(2), &batch_of(0, 100));
    bed.reopen_after_close();
    fill_a_block(&mut bed, 1);
    fill_a_block(&mut bed, 2);
    bed.pass_ms(20);
    let before = (bed.disk.deposits(), bed.store().journal_counters().commits);
    let tickets = [1, 2].map(|partition| bed.offer(id(partition), &batch_of(2, BATCH)));
    for ticket in tickets {
        bed.answer(ticket);
    }
    assert_eq!((bed.disk.deposits(), bed.store().journal_counters().commits), (before.0 + 2, before.1 + 1));
    bed.die();
    bed
}

#[test]
fn a_damaged_segment_costs_others_nothing_of_the_last_commit() {
    // The last one has lost a block of that commit.
    let ways: [fn(&SimDisk, &Path); 4] = [
        SimDisk::remove_file,
        |disk, path| disk.set_file_size(path, 0),
        |disk, path| disk.set_file_size(path, 100),
        |disk, path| disk.set_faults(FaultPlan::new().bad_block(&path.display().to_string(), 3 * 4096)),
    ];
    for (number, damage) in ways.into_iter().enumerate() {
        let mut bed = without_a_witness(number as u64);
        let (still, segment) = (bed.disk.snapshot(), bed.paths().log(&id(1), 0));
        let whole = bed.disk.file(&segment).expect("written");
        damage(&bed.disk, &segment);
        for _ in 0..2 {
            let opened = bed.try_open();
            assert!(matches!(opened, Err(OpenError::Corrupt(_))), "{number}: {opened:?}");
        }
        // Somebody finds the file, and puts it back.
        bed.disk.set_faults(FaultPlan::new());
        bed.disk.put_file(&segment, &whole);
        bed.open();
        bed.assert_acknowledged_is_there();
        bed.die();
        // Or nobody does.
        bed.disk.restore(&still);
        damage(&bed.disk, &segment);
        bed.rig.set_aside_corrupt = true;
        bed.open();
        assert_eq!(bed.read(id(1), 0), Err(ReadError::Damaged), "{number}");
        assert_eq!(bed.contents(id(2)), [0, 1, 2], "{number}");
    }
}

/// By the next start the disk that failed may have damaged that commit, too: it is missed by name, not cut.
#[test]
fn the_last_commit_before_a_fence_has_a_witness() {
    for seed in 0..12 {
        let mut bed = begin(seed);
        bed.create(id(2), replicated());
        let other = bed.paths().partition(&id(2)).display().to_string();
        append(&mut bed, 2..4);
        bed.disk.set_faults(FaultPlan::new().always(OpKind::Write, &other, Fault::Error(IoError::MEDIA)));
        bed.offer(id(2), &batch_of(90, 100));
        assert!(bed.run_until(|bed| bed.fenced.is_some()), "the failure goes unnoticed");
        bed.pass_ms(50);
        bed.die();
        bed.disk.flip_bit(&bed.paths().log(&id(1), 0), 5 * 4096, 1);
        bed.open();
        let read = [2, 3].map(|offset| bed.read(id(1), offset).map(|bytes| bytes.len()));
        assert!(matches!(read, [Ok(_), Err(ReadError::Corrupt { .. })]), "seed {seed}: {read:?}");
    }
}

#[test]
fn the_older_copy_of_the_record_is_enough_for_a_start() {
    for seed in 0..12 {
        let mut bed = fresh(seed);
        // The first record that knows the segment. That of the start does not.
        bed.checkpoint();
        bed.append_each(id(1), 1..7, BATCH);
        let checkpoints = bed.paths().checkpoints();
        bed.die();
        let still = bed.disk.snapshot();
        for copy in ["00000.a", "00000.b"] {
            bed.disk.restore(&still);
            bed.disk.flip_bit(&checkpoints.join(copy), 20, 1);
            bed.open();
            assert_eq!(bed.contents(id(1)), (0..7).collect::<Vec<_>>(), "seed {seed}, {copy}");
            bed.die();
        }
    }
}
