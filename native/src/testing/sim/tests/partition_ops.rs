//! Truncation, log start changes, reset, durability changes and deletion. Once acknowledged, no crash undoes them, and data
//! appended afterwards is preserved (durability.md rules 5 and 10).

use super::fixture::{Fixture, Response, batch_of, buffered, builder_of, id};
use crate::io::disk::sim::SimIo;
use crate::io::{Blocking, Io, Op};
use crate::storage::log::config::LogConfig;
use crate::storage::log::segment::SegmentName;
use crate::storage::types::{Durability, Offset};
use crate::storage::{PartitionOp, StoreError};
use crate::testing::sim::harness::small_log;
use std::path::Path;

type Restart = fn(&mut Fixture, u64);

const RESTARTS: [(&str, Restart); 4] = [
    ("a kill", |fixture, _| fixture.reopen_after_kill()),
    ("a power loss", |fixture, seed| fixture.reopen_after_power_loss(seed)),
    ("a power loss after a checkpoint", |fixture, seed| {
        fixture.checkpoint();
        fixture.reopen_after_power_loss(seed);
    }),
    ("two power losses in a row", |fixture, seed| {
        fixture.reopen_after_power_loss(seed);
        fixture.reopen_after_power_loss(seed + 100);
    }),
];

/// Appends eight 4 KB batches. Odd seeds take a checkpoint after the sixth.
fn setup(seed: u64, config: LogConfig) -> Fixture {
    let mut fixture = Fixture::with_partition(seed, config);
    for content in 0..8 {
        fixture.append(id(1), &batch_of(content, 4000));
        if content == 5 && seed % 2 == 1 {
            fixture.checkpoint();
        }
    }
    fixture
}

/// A `buffered` partition may lose its unsynced tail. Sync it so that the tests can make exact assertions.
fn sync_if_buffered(fixture: &mut Fixture, config: LogConfig) {
    if config.durability == Durability::Buffered {
        fixture.checkpoint();
    }
}

#[test]
fn truncated_batches_stay_removed_and_later_appends_survive() {
    for config in [small_log(), buffered()] {
        for (name, restart) in RESTARTS {
            for seed in 0..6 {
                let mut fixture = setup(seed, config);
                fixture.truncate(id(1), 3 + seed % 4);
                let kept: Vec<u64> = (0..3 + seed % 4).collect();
                assert_eq!(fixture.contents(id(1)), kept, "truncated batches must not be read from the ring");
                fixture.append_each(id(1), 20..23, 3000);
                let expected: Vec<u64> = kept.into_iter().chain(20..23).collect();
                assert_eq!(fixture.contents(id(1)), expected);
                sync_if_buffered(&mut fixture, config);
                restart(&mut fixture, seed);
                assert_eq!(fixture.contents(id(1)), expected, "{:?} after {name}, seed {seed}", config.durability);
            }
        }
    }
}

#[test]
fn truncation_is_durable_once_acknowledged() {
    for config in [small_log(), buffered()] {
        for (name, restart) in RESTARTS {
            for seed in 0..6 {
                let mut fixture = setup(seed, config);
                sync_if_buffered(&mut fixture, config);
                fixture.truncate(id(1), 4);
                restart(&mut fixture, seed);
                assert_eq!(fixture.contents(id(1)), vec![0, 1, 2, 3], "{:?} after {name}, seed {seed}", config.durability);
            }
        }
    }
}

#[test]
fn log_start_change_after_a_truncation_keeps_the_files_that_replay_needs() {
    for seed in 0..6 {
        let mut fixture = setup(seed, buffered());
        fixture.checkpoint();
        fixture.truncate(id(1), 3);
        fixture.append_each(id(1), 20..44, 3000);
        // The checkpoint predates the truncation, so replay starts at the truncation point and continues through the segment
        // files.
        assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(20) }), Response::Done);
        fixture.reopen_after_kill();
        assert_eq!(fixture.contents(id(1)), (37..44).collect::<Vec<u64>>(), "seed {seed}");
    }
}

#[test]
fn appends_survive_after_truncating_to_a_log_start_inside_a_batch() {
    for config in [small_log(), buffered()] {
        let mut fixture = Fixture::with_partition(1, config);
        fixture.append(id(1), &builder_of(0, 100).value(b"second").value(b"third").finish());
        assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(2) }), Response::Done);
        // The whole batch is removed. Its segment is left empty, and the log continues at offset 2.
        fixture.truncate(id(1), 2);
        fixture.checkpoint();
        fixture.append_each(id(1), 1..4, 100);
        for _ in 0..2 {
            fixture.reopen_after_kill();
            assert_eq!(fixture.contents(id(1)), vec![1, 2, 3], "{:?}", config.durability);
        }
    }
}

#[test]
fn truncation_to_an_empty_segment_before_a_gap_keeps_the_earlier_segments() {
    for (config, to) in [small_log(), buffered()].into_iter().flat_map(|config| [(config, 1), (config, 3)]) {
        for (name, restart) in RESTARTS {
            let mut fixture = Fixture::with_partition(to, config);
            // Each batch fills a segment, so the truncation leaves an empty one at offset 1.
            fixture.append_each(id(1), 0..2, 13_000);
            fixture.truncate(id(1), 1);
            let after_gap = builder_of(5, 100).base_offset(5).leader_epoch(fixture.partition(id(1)).leader_epoch()).finish();
            assert_eq!(fixture.append_as_follower(id(1), &after_gap), Ok(()));
            fixture.checkpoint();
            fixture.truncate(id(1), to);
            restart(&mut fixture, to);
            assert_eq!(fixture.append(id(1), &batch_of(9, 100)).base, Offset(to));
            assert_eq!(fixture.contents(id(1)), [0, 9], "{:?}, truncated to {to}, after {name}", config.durability);
        }
    }
}

#[test]
fn checkpoint_includes_a_concurrent_truncation_only_once_it_is_synced() {
    for seed in 0..4 {
        let mut fixture = Fixture::with_partition(seed, small_log());
        fixture.create(id(2), small_log());
        (1..3).for_each(|number| fixture.append_each(id(number), 0..4, 2000));
        fixture.run_until_idle();
        // The checkpoint syncs the first partition, and waits for the second while the first is truncated.
        fixture.disk.hang(Some(fixture.paths().partition(&id(2)).display().to_string()));
        fixture.store().request_checkpoint();
        assert!(fixture.poll_until(|fixture| fixture.partition(id(1)).recovery().synced().offset == Offset(4)));
        let truncated = fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(3) });
        assert!(fixture.poll_until(|fixture| fixture.response(truncated) == Some(&Response::Done)));
        let segment = fixture.paths().log(&id(1), SegmentName::appended(Offset(0)));
        assert!(fixture.disk.has_unsynced(&segment) && fixture.store().counters().checkpoints == 0, "seed {seed}");
        fixture.disk.hang(None);
        assert!(fixture.run_until(|fixture| fixture.store().counters().checkpoints == 1));
        assert!(!fixture.disk.has_unsynced(&segment), "seed {seed}");
        // After this change no journal entry truncates the file again, so recovery accepts whatever the file contains.
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Durability(Durability::Buffered)), Response::Done);
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), vec![0, 1, 2], "seed {seed}");
    }
}

#[test]
fn unsynced_appends_after_truncating_a_buffered_partition_survive_a_kill() {
    for seed in 0..6 {
        let mut fixture = setup(seed, buffered());
        fixture.truncate(id(1), 4);
        fixture.append(id(1), &batch_of(20, 3000));
        fixture.reopen_after_kill();
        assert_eq!(fixture.contents(id(1)), vec![0, 1, 2, 3, 20], "seed {seed}");
    }
}

#[test]
fn raised_log_start_never_moves_back() {
    for config in [small_log(), buffered()] {
        for (name, restart) in RESTARTS {
            for seed in 0..6 {
                let mut fixture = setup(seed, config);
                assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(6) }), Response::Done);
                sync_if_buffered(&mut fixture, config);
                restart(&mut fixture, seed);
                assert_eq!(fixture.partition(id(1)).log_start(), Offset(6), "{:?} after {name}, seed {seed}", config.durability);
                assert_eq!(fixture.contents(id(1)), vec![6, 7], "{:?} after {name}, seed {seed}", config.durability);
            }
        }
    }
}

#[test]
fn reset_removes_all_batches_and_continues_at_its_offset() {
    for config in [small_log(), buffered()] {
        for (name, restart) in RESTARTS {
            for seed in 0..6 {
                let mut fixture = setup(seed, config);
                assert_eq!(fixture.partition_op(id(1), PartitionOp::Reset { to: Offset(100) }), Response::Done);
                assert_eq!(fixture.contents(id(1)), Vec::<u64>::new());
                assert_eq!(fixture.append(id(1), &batch_of(30, 500)).base, Offset(100));
                sync_if_buffered(&mut fixture, config);
                restart(&mut fixture, seed);
                let state = fixture.partition(id(1));
                assert_eq!(
                    (state.log_start(), state.end()),
                    (Offset(100), Offset(101)),
                    "{:?} after {name}, seed {seed}",
                    config.durability
                );
                assert_eq!(fixture.contents(id(1)), vec![30]);
            }
        }
    }
}

#[test]
fn switching_to_fsync_makes_existing_batches_durable() {
    for seed in 0..12 {
        let mut fixture = setup(seed, buffered());
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Durability(Durability::Fsync)), Response::Done);
        let ack = fixture.append(id(1), &batch_of(8, 500));
        assert_eq!(ack.durability, Durability::Fsync);
        fixture.reopen_after_power_loss(seed);
        assert_eq!(fixture.contents(id(1)), (0..9).collect::<Vec<u64>>(), "seed {seed}");
        assert_eq!(fixture.partition(id(1)).config().durability, Durability::Fsync);
    }
}

#[test]
fn switching_to_buffered_keeps_durable_batches_and_survives_a_kill() {
    for seed in 0..12 {
        let mut fixture = setup(seed, small_log());
        assert_eq!(fixture.partition_op(id(1), PartitionOp::Durability(Durability::Buffered)), Response::Done);
        assert_eq!(fixture.append(id(1), &batch_of(8, 500)).durability, Durability::Buffered);
        fixture.reopen_after_kill();
        assert_eq!(fixture.contents(id(1)), (0..9).collect::<Vec<u64>>(), "seed {seed}");
        fixture.reopen_after_power_loss(seed);
        let contents = fixture.contents(id(1));
        assert_eq!(contents[..8], (0..8).collect::<Vec<u64>>(), "seed {seed}");
        assert_eq!(fixture.partition(id(1)).config().durability, Durability::Buffered);
    }
}

#[test]
fn deleted_partition_and_its_journal_entries_never_reappear() {
    for (name, restart) in RESTARTS {
        for seed in 0..6 {
            let mut fixture = setup(seed, small_log());
            fixture.create(id(2), small_log());
            fixture.append(id(2), &batch_of(50, 100));
            let request_id = fixture.request_delete(id(1));
            assert_eq!(fixture.await_response(request_id), Response::Done);
            assert_eq!(fixture.store().handle(&id(1)), None);
            restart(&mut fixture, seed);
            assert_eq!(fixture.store().handle(&id(1)), None, "the partition reappeared after {name}, seed {seed}");
            assert_eq!(fixture.contents(id(2)), vec![50], "after {name}, seed {seed}");
            fixture.checkpoint();
            let root = fixture.paths().topics();
            let has_files = fixture
                .disk
                .files()
                .into_keys()
                .any(|path| path.starts_with(&root) && path.to_string_lossy().contains(&id(1).directory()));
            assert!(!has_files, "the partition's files remain after {name}, seed {seed}");
        }
    }
}

#[test]
fn an_operators_subdirectory_in_a_deleted_partition_is_set_aside_and_the_disk_stays_online() {
    let ends: [Restart; 2] = [|fixture, _| fixture.checkpoint(), |fixture, _| fixture.reopen_after_kill()];
    for end in ends {
        let mut fixture = setup(0, small_log());
        let (paths, mut io) = (fixture.paths(), SimIo::new(&fixture.disk));
        Blocking::new(&mut io).call(Op::MakeDir { path: paths.partition(&id(1)).join("copies") }).unwrap();
        let request_id = fixture.request_delete(id(1));
        assert_eq!(fixture.await_response(request_id), Response::Done);
        end(&mut fixture, 0);
        fixture.checkpoint();
        assert_eq!(fixture.offline, None);

        let mut io = SimIo::new(&fixture.disk);
        let mut names_in = |path: &Path| io.list(path).unwrap().into_iter().map(|entry| entry.name).collect::<Vec<_>>();
        assert!(names_in(&paths.topics()).is_empty());
        let set_aside = paths.quarantine().join(&names_in(&paths.quarantine())[0]);
        assert_eq!(names_in(&set_aside), ["copies"]);
    }
}

#[test]
fn rejects_concurrent_and_out_of_range_partition_operations() {
    let mut fixture = setup(0, small_log());
    let out_of_range = StoreError::OutOfRange { start: Offset(0), end: Offset(8) };
    assert_eq!(fixture.partition_op(id(1), PartitionOp::Truncate { to: Offset(9) }), Response::Failed(out_of_range.clone()));
    assert_eq!(fixture.partition_op(id(1), PartitionOp::LogStart { to: Offset(9) }), Response::Failed(out_of_range));
    let first = fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(3) });
    let second = fixture.request_partition_op(id(1), PartitionOp::Truncate { to: Offset(2) });
    assert_eq!(fixture.await_response(second), Response::Failed(StoreError::Busy));
    assert_eq!(fixture.await_response(first), Response::Done);
    assert_eq!(fixture.contents(id(1)), vec![0, 1, 2]);
}

#[test]
fn a_created_partition_is_durable_before_its_first_ack() {
    for seed in 0..24 {
        let mut fixture = Fixture::seeded(seed);
        for number in 1..4 {
            fixture.create(id(number), small_log());
            fixture.append(id(number), &batch_of(u64::from(number), 100));
        }
        fixture.reopen_after_power_loss(seed);
        fixture.assert_no_acked_data_lost();
    }
}

/// Waits for a response, ticking only on an I/O completion or a deadline, like a thread that sleeps in between.
fn await_with_wakeups_only(fixture: &mut Fixture, request_id: u64) -> Response {
    loop {
        fixture.tick();
        if let Some(response) = fixture.response(request_id) {
            return response.clone();
        }
        if fixture.store().io().in_flight() > 0 {
            fixture.disk.step();
            continue;
        }
        let deadline_ms = fixture.store().deadline_ms().expect("nothing will ever wake the shard");
        let left_ms = deadline_ms.saturating_sub(fixture.harness.now().monotonic_ms).max(1);
        fixture.disk.advance(left_ms * 1_000_000);
    }
}

#[test]
fn operations_on_an_idle_shard_complete_without_extra_ticks() {
    let operations = [
        PartitionOp::Durability(Durability::Buffered),
        PartitionOp::Durability(Durability::Fsync),
        PartitionOp::LogStart { to: Offset(2) },
        PartitionOp::Truncate { to: Offset(5) },
        PartitionOp::Reset { to: Offset(20) },
        PartitionOp::Delete,
    ];
    for reopen in [true, false] {
        let mut fixture = setup(4, small_log());
        for op in operations {
            if reopen && op != PartitionOp::Delete {
                fixture.reopen_after_close();
            } else {
                fixture.run_until_idle();
            }
            let request_id = fixture.request_partition_op(id(1), op);
            assert_eq!(await_with_wakeups_only(&mut fixture, request_id), Response::Done, "{op:?}");
        }
    }
}
