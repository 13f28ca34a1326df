//! Fuzzes the frames of replication links, and the comparison of the epoch history that an `Open` carries.

use super::{Seed, seed};
use crate::replication::divergence::{Continuation, LeaderLog, continuation};
use crate::replication::frame::{
    Append, Appended, BatchesHeader, Fetch, Fetched, FollowerTerms, Frame, LeaderOffsets, Open, SessionId,
};
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::types::{Offset, PartitionId};

pub fn run(mut bytes: &[u8]) {
    while let Ok((frame, size)) = Frame::decode(bytes) {
        let mut encoded = Vec::new();
        frame.encode(&mut encoded);
        let batches_size = if let Frame::Batches { size, .. } = frame { size } else { 0 };
        assert_eq!(encoded, bytes[..size - batches_size]);
        if let Frame::Open(open) = &frame {
            check_continuation(open);
        }
        bytes = &bytes[size..];
    }
}

/// Whatever a follower claims, the leader continues from an offset that it has.
fn check_continuation(open: &Open) {
    let epochs = &history(&[(1, 5), (2, 10), (7, 40)]);
    let leader =
        LeaderLog { epochs, log_start: Offset(5), log_end: Offset(50), purged_below: Offset(8), has_counted_follower: false };
    let next = match continuation(&leader, open) {
        Continuation::Stream => open.log_end,
        Continuation::Reset(start) | Continuation::Rebuild(start) => start,
        Continuation::Truncate(to) => {
            assert!((open.log_start..open.log_end).contains(&to));
            to
        }
    };
    assert!((leader.log_start..=leader.log_end).contains(&next));
}

fn history(entries: &[(i32, i64)]) -> LeaderEpochs {
    let mut epochs = LeaderEpochs::new();
    for &(leader_epoch, start_offset) in entries {
        epochs.assign(leader_epoch, start_offset).expect("an ascending history");
    }
    epochs
}

pub fn seeds() -> Vec<Seed> {
    let encoded = |frames: &[Frame]| {
        let mut bytes = Vec::new();
        frames.iter().for_each(|frame| frame.encode(&mut bytes));
        bytes
    };
    let (session, partition, epochs) = (SessionId(3), PartitionId::default(), history(&[(1, 0), (2, 10), (5, 30)]));
    let open = Frame::Open(Open {
        session,
        partition,
        leader_epoch: 7,
        log_start: Offset(0),
        log_end: Offset(45),
        epochs,
        predates_unclean_election: false,
        terms: FollowerTerms { batch_size_max: 1 << 20, is_buffered: true, is_paused: false },
    });
    let offsets = LeaderOffsets { high_watermark: Offset(40), log_start: Offset(5), held_by_all: Offset(9) };
    let batches = Frame::Batches {
        header: BatchesHeader { session, base: Offset(5), is_reset: true, is_rebuild: true, offsets },
        size: 70,
    };
    let ack = Frame::Ack { session, durable_end: Offset(50), log_start: Offset(5), has_consumers: true };
    let append = Append { partition, leader_epoch: 7, context: r#"{"expectedEnd":4}"#.to_owned(), batch: vec![7; 70] };
    let [log_start, base, next] = [1, 4, 6].map(Offset);
    let appended = Appended { base, next, log_start, timestamp: -1, leader_epoch: -1, is_buffered: true, is_duplicate: true };
    let [stored, failed] =
        [Ok(appended), Err(r#"{"error":"not-leader"}"#.to_owned())].map(|result| Frame::Appended { id: 2, result });
    let fetches = [Some(Fetch { partition, leader_epoch: 7, is_committed: true, from: base }), None]
        .map(|fetch| Frame::Fetch { id: 2, fetch });
    let fetched =
        Fetched { log_start, high_watermark: next, last_stable: next, base, next, leader_epoch: 7, batches: vec![7; 70] };
    let responses = [Some(fetched), None].map(|fetched| Frame::Fetched { id: 2, fetched });
    vec![
        seed("fetched", encoded(&[fetches, responses].concat())),
        seed("forwarded", encoded(&[Frame::Append { id: 2, append }, stored, failed])),
        seed("follower", encoded(&[open, Frame::Credit { limit: 1 << 20 }, ack, Frame::Close { session }])),
        seed(
            "leader",
            [encoded(&[Frame::Heartbeat, Frame::Ping, Frame::Truncate { session, to: Offset(30) }, batches]), vec![7; 70]]
                .concat(),
        ),
    ]
}
