//! A peer that breaks the protocol loses its link, and harms nothing else.

use super::*;
use crate::protocol::records::build::BatchBuilder;
use crate::replication::frame::{BatchesHeader, FollowerTerms, Frame, LeaderOffsets, Open, SessionId};
use crate::replication::{LinkError, Notice, Peer, Side};
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::testing::cluster::node::Process;

fn encoded(frames: &[Frame], batches: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    frames.iter().for_each(|frame| frame.encode(&mut bytes));
    [bytes, batches.to_vec()].concat()
}

/// Takes the place of the other end of one of the victim's links, sends the bytes, and returns what the victim reports. The
/// cluster must then recover.
fn attack(side: Side, bytes: &[u8]) -> Vec<Notice> {
    let mut world = three_nodes(Durability::Fsync);
    let (victim, impersonated) = if side == Side::Leader { (1, 2) } else { (2, 1) };
    world.run_for(100);
    let peer = Peer { node: impersonated, broker_epoch: world.metadata.broker_epochs[&impersonated], shard: 0 };
    let (Process { running, replicator, sockets, .. }, now) = world.nodes[victim as usize - 1].wake(world.now_ms);
    let (socket, attacker) = sockets.open();
    attacker.write(bytes);
    replicator.add_link(&mut running.store, now, side, socket, peer).unwrap();
    replicator.take_notices();
    while sockets.needs_poll() {
        replicator.poll_sockets();
    }
    replicator.run(&mut running.store, now);
    let notices = replicator.take_notices();
    assert_eq!(offsets(&world, victim).log_end, Offset(1));
    finish(world);
    notices
}

fn assert_link_is_closed(side: Side, bytes: &[u8]) {
    let notices = attack(side, bytes);
    let is_closed = matches!(notices[..], [Notice::LinkClosed { error: LinkError::Frame(_) | LinkError::Protocol(_), .. }]);
    assert!(is_closed, "{bytes:?} led to {notices:?}");
}

/// The session that a follower opens on its second link.
const SESSION: SessionId = SessionId(2);

fn batches_frame(base: u64, is_reset: bool, batch: &[u8]) -> Vec<u8> {
    let offsets = LeaderOffsets { high_watermark: Offset(1), log_start: Offset(0), held_by_all: Offset(0) };
    encoded(
        &[Frame::Batches {
            header: BatchesHeader { session: SESSION, base: Offset(base), is_reset, is_rebuild: false, offsets },
            size: batch.len(),
        }],
        batch,
    )
}

#[test]
fn garbage_closes_the_link_on_either_side() {
    for side in [Side::Leader, Side::Follower] {
        assert_link_is_closed(side, b"GET / HTTP/1.1\r\n\r\n");
        assert_link_is_closed(side, &[0xff, 0xff, 0xff, 0x7f, 1, 6, 0, 0]);
    }
}

#[test]
fn a_follower_that_breaks_the_protocol_loses_its_link() {
    let (partition, epochs) = (partition_id(0), LeaderEpochs::new());
    let open = Frame::Open(Open {
        session: SESSION,
        partition,
        leader_epoch: 0,
        log_start: Offset(0),
        log_end: Offset(0),
        epochs,
        predates_unclean_election: false,
        terms: FollowerTerms { batch_size_max: 1 << 20, is_buffered: false, is_paused: false },
    });
    assert_link_is_closed(
        Side::Leader,
        &encoded(
            &[open.clone(), Frame::Ack { session: SESSION, durable_end: Offset(1), log_start: Offset(0), has_consumers: false }],
            &[],
        ),
    );
    assert_link_is_closed(Side::Leader, &encoded(&[open.clone(), open], &[]));
    assert_link_is_closed(Side::Leader, &batches_frame(1, false, &[]));
}

#[test]
fn a_leader_that_breaks_the_protocol_loses_its_link() {
    let batch = |base, leader_epoch| BatchBuilder::new().base_offset(base).leader_epoch(leader_epoch).value(b"x").finish();
    assert_link_is_closed(Side::Follower, &batches_frame(5, false, &batch(5, 0)));
    assert_link_is_closed(Side::Follower, &batches_frame(1, false, &batch(1, 7)));
    assert_link_is_closed(Side::Follower, &batches_frame(1, false, &batch(1, 0)[..65]));
    assert_link_is_closed(
        Side::Follower,
        &[batches_frame(1, false, &[]), encoded(&[Frame::Truncate { session: SESSION, to: Offset(1) }], &[])].concat(),
    );
}

#[test]
fn a_follower_keeps_its_committed_records_and_stores_no_corrupt_batch() {
    let mut corrupt = BatchBuilder::new().base_offset(1).leader_epoch(0).value(b"x").finish();
    *corrupt.last_mut().unwrap() ^= 1;
    // The valid batch after it would leave a hole.
    corrupt.extend(BatchBuilder::new().base_offset(2).leader_epoch(0).value(b"y").finish());
    let truncate = encoded(&[Frame::Truncate { session: SESSION, to: Offset(0) }], &[]);
    for (bytes, expected) in [
        (truncate, "BelowHighWatermark"),
        (batches_frame(0, true, &[]), "BelowHighWatermark"),
        (batches_frame(1, false, &corrupt), "Corrupt"),
    ] {
        let notices = attack(Side::Follower, &bytes);
        assert!(matches!(&notices[..], [.., Notice::Failed { reason, .. }] if reason.contains(expected)), "{notices:?}");
        assert_eq!(matches!(notices[..], [Notice::Refused { .. }, _]), expected == "BelowHighWatermark", "{notices:?}");
    }
}
