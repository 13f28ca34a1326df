//! Tests the session rules without sockets. test/e2e/node/fetch-sessions.test.ts covers both paths of a real node.

use super::frames::{FETCH_VERSION, Frame};
use crate::fast_path::fetch_sessions::{FetchSessions, PartitionReport, SessionError, SessionRequest};
use crate::io::disk::sim::Random;
use crate::protocol::kafka::FetchRequest;
use std::collections::BTreeMap;

const IDLE: PartitionReport = PartitionReport { high_watermark: 0, log_start: 0, has_content: false };

/// A partition and its fetch offset. Even numbers are partitions of topic `a`, and odd ones of topic `b`.
type Position = (i32, i64);

fn frame(id: i32, epoch: i32, positions: &[Position], forgotten: &[i32]) -> Vec<u8> {
    let partition = |frame: Frame, number: i32| frame.text(["a", "b"][number as usize % 2]).i32(1).i32(number / 2);
    let head = Frame::request(1, FETCH_VERSION, 1).i32(-1).i32(0).i32(1).i32(1 << 20).raw(&[0]).i32(id).i32(epoch);
    let put = |frame, &(number, offset): &Position| partition(frame, number).i32(-1).i64(offset).i64(-1).i32(1000);
    let topics = positions.iter().fold(head.i32(positions.len() as i32), put);
    forgotten.iter().copied().fold(topics.i32(forgotten.len() as i32), partition).text("").0
}

fn from_start(count: i32) -> Vec<Position> {
    (0..count).map(|number| (number, 0)).collect()
}

fn expand(sessions: &mut FetchSessions, connection: u64, frame: &[u8]) -> Result<(FetchRequest, Vec<u8>), SessionError> {
    let mut request = FetchRequest::default();
    assert!(request.read(frame));
    let full = sessions.expand(connection, &mut request, frame)?;
    Ok((request, full))
}

fn accept(sessions: &mut FetchSessions, connection: u64, frame: &[u8]) -> Result<(SessionRequest, Vec<Position>), SessionError> {
    let (request, full) = expand(sessions, connection, frame)?;
    let positions = request.topics.iter().flat_map(|topic| {
        let parity = i32::from(topic.name.bytes(&full) == b"b");
        request.partitions[topic.partitions.clone()].iter().map(move |partition| (partition.index * 2 + parity, partition.offset))
    });
    Ok((sessions.accept(connection, &request, &full), positions.collect()))
}

/// Returns the session's id, or 0 if there is none.
fn open(sessions: &mut FetchSessions, connection: u64, positions: &[Position]) -> i32 {
    let (request, _) = accept(sessions, connection, &frame(0, 0, positions, &[])).unwrap();
    assert!(sessions.record_response(connection, request, positions.iter().map(|_| IDLE)).is_empty());
    request.id
}

#[test]
fn session_matches_a_model_of_its_client_under_random_changes() {
    let (mut sessions, mut random) = (FetchSessions::new(1, 1 << 20), Random::new(1));
    let id = open(&mut sessions, 1, &from_start(40));
    let mut wanted: BTreeMap<i32, i64> = from_start(40).into_iter().collect();
    let mut known: BTreeMap<i32, (i64, i64)> = wanted.keys().map(|number| (*number, (0, 0))).collect();
    for epoch in 1..500 {
        let [forgotten, changed] = [(); 2].map(|()| random.below(60) as i32);
        wanted.remove(&forgotten);
        known.remove(&forgotten);
        wanted.insert(changed, epoch.into());
        let frame = frame(id, epoch, &[(changed, epoch.into())], &[forgotten]);
        if random.chance(0.3) {
            expand(&mut sessions, 1, &frame).expect("the fast path may expand a request that it then leaves to the slow path");
        }
        let (request, positions) = accept(&mut sessions, 1, &frame).unwrap();
        assert!(positions.len() == wanted.len() && positions.iter().copied().collect::<BTreeMap<_, _>>() == wanted);
        let mut rarely = || random.chance(0.1);
        let report = |_| PartitionReport { high_watermark: rarely().into(), log_start: rarely().into(), has_content: rarely() };
        let reports: Vec<_> = positions.iter().map(report).collect();
        let unchanged = sessions.record_response(1, request, reports.iter().copied());
        for (index, ((number, _), report)) in positions.iter().zip(reports).enumerate() {
            let offsets = (report.high_watermark, report.log_start);
            assert_eq!(unchanged.contains(&index), known.insert(*number, offsets) == Some(offsets) && !report.has_content);
        }
    }
}

#[test]
fn every_partition_comes_first_in_turn_if_only_one_fits_in_a_response() {
    let mut sessions = FetchSessions::new(1, 1 << 20);
    let id = open(&mut sessions, 1, &from_start(40));
    for epoch in 1..100 {
        let (request, positions) = accept(&mut sessions, 1, &frame(id, epoch, &[], &[])).unwrap();
        assert_eq!(positions[0].0, (epoch - 1) % 40);
        sessions.record_response(1, request, (0..40).map(|index| PartitionReport { has_content: index == 0, ..IDLE }));
    }
}

#[test]
fn only_the_next_epoch_on_the_same_connection_continues_a_session() {
    let mut sessions = FetchSessions::new(2, 1 << 20);
    let id = open(&mut sessions, 1, &from_start(40));
    let mut error_of = |connection, id, epoch| accept(&mut sessions, connection, &frame(id, epoch, &[], &[])).err();
    assert_eq!([error_of(2, id, 1), error_of(1, id + 1, 1)], [Some(SessionError::NotFound); 2]);
    assert_eq!([error_of(1, id, 2), error_of(1, id, -2)], [Some(SessionError::InvalidEpoch); 2]);
    assert_eq!([error_of(2, id, -1), error_of(1, id, 1), error_of(1, id, -1)], [None; 3]);
    assert_eq!(error_of(1, id, 2), Some(SessionError::NotFound));
}

#[test]
fn response_that_a_pipelined_request_has_overtaken_leaves_nothing_out() {
    let mut sessions = FetchSessions::new(1, 1 << 20);
    let id = open(&mut sessions, 1, &from_start(40));
    for (request, positions) in [1, 2].map(|epoch| accept(&mut sessions, 1, &frame(id, epoch, &[], &[epoch])).unwrap()) {
        assert!(sessions.record_response(1, request, positions.iter().map(|_| IDLE)).is_empty());
    }
}

#[test]
fn sessions_stay_within_their_count_and_memory() {
    let mut sessions = FetchSessions::new(2, 30_000);
    for positions in [from_start(32), from_start(1000), vec![(0, 0); 40]] {
        assert_eq!(open(&mut sessions, 1, &positions), 0);
    }
    let [first, second, third] = [1, 2, 3].map(|connection| open(&mut sessions, connection, &from_start(40)));
    assert!(first > 0 && second > 0 && third == 0);
    assert_eq!(accept(&mut sessions, 1, &frame(first, 1, &from_start(1000), &[])).err(), Some(SessionError::NotFound));
    let (emptied, _) = accept(&mut sessions, 2, &frame(second, 1, &[], &(0..40).collect::<Vec<_>>())).unwrap();
    assert_eq!((emptied.id, sessions.count(), sessions.size()), (0, 0, 0));
}
