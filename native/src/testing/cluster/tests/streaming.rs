//! What a healthy link does and does not send. All times are simulated.

use super::*;
use crate::replication::ReplicationCounters;

fn counters(world: &World, node: NodeId) -> ReplicationCounters {
    world.nodes[node as usize - 1].process.as_ref().unwrap().replicator.counters()
}

#[test]
fn a_batch_reaches_the_followers_before_it_is_durable_on_the_leader() {
    let mut world = started(Plan { disk_latency_ns: (50_000_000, 50_000_000), ..Plan::simple(1, Durability::Fsync) });
    produce(&mut world, 1, 100);
    await_that(&mut world, 1000, "both followers have the batch", |world| {
        [2, 3].iter().all(|node| offsets(world, *node).log_end == Offset(2))
    });
    assert_eq!(offsets(&world, 1).durable_end, Offset(1));
}

#[test]
fn batches_that_a_follower_has_not_written_yet_survive_the_arrival_of_later_ones() {
    let mut world = three_nodes(Durability::Fsync);
    (0..5).for_each(|_| commit(&mut world, 1));
    assert!(world.nodes[1].log(0).unwrap().positions().written().offset < Offset(5));
    finish(world);
}

#[test]
fn a_session_that_arrives_before_the_leaders_role_starts_with_that_role() {
    let mut world = three_nodes(Durability::Fsync);
    world.node(2).is_cut_from_metadata = true;
    world.lead(2, &NODES);
    world.run_for(1000);
    world.node(2).is_cut_from_metadata = false;
    world.run_for(0);
    let followers: Vec<_> = world.nodes[1].log(0).unwrap().replica().followers().collect();
    assert_eq!(followers, [(1, Some(Offset(1))), (3, Some(Offset(1)))], "no time passes and no message is needed");
}

#[test]
fn a_follower_that_does_not_read_is_sent_one_window_and_later_catches_up_from_files() {
    let mut world = three_nodes(Durability::Fsync);
    world.node(3).paused_until_ms = u64::MAX;
    world.fence(3);
    world.set_isr(&[1, 2]);
    let before = counters(&world, 1).sent_size;
    // Several times the leader's ring, which therefore cannot have been kept for the paused follower.
    produce(&mut world, 60, 3000);
    await_acks(&mut world);
    let to_paused = counters(&world, 1).sent_size - before - (counters(&world, 2).received_size - before / 2);
    assert!(to_paused > 0 && to_paused < world.plan.replication.window_size + 4000, "{to_paused} bytes were sent");
    assert!(finish(world).file_reads > 0);
}

#[test]
fn a_partition_that_is_catching_up_does_not_hold_up_another_on_its_link() {
    let mut plan = Plan::simple(1, Durability::Fsync);
    plan.partitions.push(plan.partitions[0]);
    let mut world = started(plan);
    world.kill(3);
    world.set_isr(&[1, 2]);
    produce(&mut world, 60, 3000);
    world.producers[2].push(1, 100, world.now_ms);
    await_acks(&mut world);
    world.start(3);
    await_that(&mut world, 5000, "the small partition is copied", |world| world.nodes[2].log(1).unwrap().end() == Offset(1));
    assert!(offsets(&world, 3).log_end < Offset(30));
}

#[test]
fn the_largest_batches_pass_through_smaller_frames_windows_chunks_and_sockets() {
    let mut plan = Plan { socket_buffer_size: 4 << 10, ..Plan::simple(1, Durability::Fsync) };
    plan.replication.window_size = 512;
    let mut world = started(plan);
    world.kill(3);
    world.set_isr(&[1, 2]);
    produce(&mut world, 3, BATCH_SIZE_MAX);
    await_acks(&mut world);
    world.run_for(1000);
    assert!(finish(world).file_reads > 0);
}

#[test]
fn an_idle_link_stays_open_and_one_that_has_gone_silent_is_replaced() {
    let mut world = three_nodes(Durability::Fsync);
    world.run_for(60_000);
    assert_eq!(world.counts.silent_links, 0);
    world.network.silence(1, 2);
    commit(&mut world, 1);
    let counts = finish(world);
    // The leader misses the acknowledgement, and the follower the response to its ping.
    assert_eq!((counts.silent_links, counts.isr_shrinks), (2, 0));
}

#[test]
fn a_follower_with_consumers_is_sent_the_high_watermark_without_delay() {
    let mut plan = Plan::simple(1, Durability::Fsync);
    plan.replication.offsets_delay_ms = 400;
    let mut world = started(plan);
    world.run_for(1000);
    let now_ms = world.now_ms;
    let (store, handle) = world.node(2).store_for(0, now_ms).unwrap();
    store.set_watchers_count(handle, 1);
    produce(&mut world, 1, 100);
    await_that(&mut world, 1000, "node 2 knows of the commit", |world| offsets(world, 2).high_watermark == Offset(2));
    world.run_for(100);
    assert_eq!(offsets(&world, 3).high_watermark, Offset(1), "the other follower waits for a batch to carry it");
}
