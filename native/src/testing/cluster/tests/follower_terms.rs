//! Followers that cannot take, or cannot promise, what their leader does.

use super::*;
use crate::storage::PartitionOp;
use crate::storage::types::RequestId;

fn two_partitions(durability: Durability) -> World {
    let mut plan = Plan::simple(1, durability);
    plan.partitions.push(plan.partitions[0]);
    plan.partitions[1].durability = Durability::Buffered;
    started(plan)
}

fn change_to_fsync(world: &mut World, node: NodeId) {
    let now_ms = world.now_ms;
    let (store, handle) = world.node(node).store_for(0, now_ms).unwrap();
    store.try_partition_op(handle, RequestId(1 << 40), PartitionOp::Durability(Durability::Fsync)).unwrap();
}

/// Checks that partition 1 commits a batch long before a lagging follower would leave the ISR.
fn assert_other_partition_commits(world: &mut World) {
    world.producers[2].push(1, 100, world.now_ms);
    await_that(world, 200, "the other partition commits", |world| world.producers[2].is_idle());
}

#[test]
fn a_partition_that_waits_for_an_operation_does_not_keep_the_credit_of_its_link() {
    let mut world = two_partitions(Durability::Buffered);
    stall_syncs(&mut world, 2);
    change_to_fsync(&mut world, 2);
    produce(&mut world, 5, 10_000);
    world.run_for(100);
    assert_other_partition_commits(&mut world);
    finish(world);
}

#[test]
fn a_follower_that_still_acknowledges_from_the_page_cache_does_not_count_for_an_fsync_topic() {
    let mut world = three_nodes(Durability::Buffered);
    [1, 2].into_iter().for_each(|node| change_to_fsync(&mut world, node));
    world.run_for(200);
    produce(&mut world, 1, 100);
    world.run_for(500);
    assert_eq!((offsets(&world, 3).durable_end, offsets(&world, 1).high_watermark), (Offset(2), Offset(1)));
    change_to_fsync(&mut world, 3);
    await_that(&mut world, 500, "the batch is committed", |world| offsets(world, 1).high_watermark == Offset(2));
}

#[test]
fn a_batch_that_is_too_large_for_a_follower_fails_only_its_own_session() {
    let mut world = two_partitions(Durability::Fsync);
    world.kill(3);
    world.set_isr(&[1, 2]);
    world.node(3).harness.batch_size_max = 8 << 10;
    world.start(3);
    world.run_for(100);
    await_sync(&mut world);
    produce(&mut world, 1, 12_000);
    world.run_for(100);
    assert_eq!(world.counts.oversized_batches, 1);
    assert_other_partition_commits(&mut world);
}

#[test]
fn a_paused_follower_takes_no_batches_and_stays_out_of_the_isr_but_frees_its_disk() {
    let mut world = three_nodes(Durability::Fsync);
    commit(&mut world, 3);
    let now_ms = world.now_ms;
    world.node(3).pause_following(true, now_ms);
    world.run_for(50);
    world.set_isr(&[1, 2]);
    world.run_for(1000);
    assert_eq!(world.role().isr, [1, 2], "although the follower is at the log end");
    world.producers[0].push(3, 100, world.now_ms);
    await_acks(&mut world);
    // First within the follower's log, and then beyond its end and inside a batch.
    for (to, expected_end) in [(2, 4), (5, 5)] {
        world.delete_records(1, 0, Offset(to));
        world.run_for(1000);
        assert_eq!((offsets(&world, 3).log_start, offsets(&world, 3).log_end), (Offset(to), Offset(expected_end)));
    }
    finish(world);
}

#[test]
fn a_follower_with_a_full_disk_copies_only_as_much_as_it_is_told_to() {
    use crate::replication::WhenFull::{CatchUp, KeepUp, Pause};
    let mut world = three_nodes(Durability::Fsync);
    commit(&mut world, 3);
    let id = partition_id(0);
    let frame_size = world.plan.replication.frame_size;
    // Whether the disk is full, what the follower is told, the size of each of three new batches, and whether it gets them.
    let steps = [
        (true, KeepUp, 100, true),
        (true, Pause, frame_size, false),
        (true, KeepUp, 100, false),
        (true, CatchUp, 100, true),
        (true, Pause, 100, false),
        (false, Pause, 100, true),
    ];
    for (step, (is_full, when_full, size, is_copied)) in steps.into_iter().enumerate() {
        let (now_ms, before) = (world.now_ms, offsets(&world, 3).log_end);
        world.node(3).set_disk_full(is_full, id, when_full, now_ms);
        world.run_for(100);
        (0..3).for_each(|_| world.producers[0].push(1, size, now_ms));
        world.run_for(7000);
        let expected = if is_copied { offsets(&world, 1).log_end } else { before };
        assert_eq!(offsets(&world, 3).log_end, expected, "step {step}");
        assert_eq!(world.role().isr.contains(&3), is_copied, "step {step}");
    }
    finish(world);
}

#[test]
fn the_low_watermark_waits_until_every_in_sync_replica_has_deleted_the_records() {
    let mut world = three_nodes(Durability::Fsync);
    let low_watermark = |world: &World| world.nodes[0].log(0).and_then(|log| log.replica().low_watermark(log.log_start()));
    world.node(3).paused_until_ms = world.now_ms + 500;
    world.delete_records(1, 0, Offset(1));
    world.run_for(400);
    assert_eq!((offsets(&world, 2).log_start, low_watermark(&world)), (Offset(1), Some(Offset(0))));
    await_that(&mut world, 500, "the low watermark moves", |world| low_watermark(world) == Some(Offset(1)));
    assert_eq!(offsets(&world, 3).log_start, Offset(1));
}
