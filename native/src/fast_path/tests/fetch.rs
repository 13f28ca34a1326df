use super::fixture::{Client, Fixture, SETTINGS};
use super::frames::{DEFAULT_FETCH, FetchOptions, Frame, decode_fetch_response, fetch, produce};
use crate::fast_path::FastPathSettings;
use crate::io::disk::sim::SimDisk;
use crate::storage::PartitionOp;
use crate::storage::cleaning::CompactionConfig;
use crate::storage::types::{Offset, RequestId};
use crate::testing::cleaner::decode;
use crate::testing::compacted::run_cleaner;
use crate::testing::sim::harness::{Harness, small_config, small_log};
use crate::testing::sim::tests::compaction::keyed;
use crate::testing::sim::tests::fixture::{batch_of, contents_of};

fn fill(fixture: &mut Fixture, client: &mut Client, contents: std::ops::Range<u64>, size: usize) {
    for content in contents {
        client.send(&produce(0, -1, "t", &[(0, batch_of(content, size))]));
        fixture.await_produce_response(client);
    }
}

/// Reads partition 0 from start to end.
fn read_all(fixture: &mut Fixture, client: &mut Client, until: u64, options: FetchOptions) -> Vec<u64> {
    let mut contents = Vec::new();
    while (contents.len() as u64) < until {
        client.send(&fetch(1, options, "t", &[(0, contents.len() as i64)]));
        let (_, partitions) = fixture.await_fetch_response(client);
        assert_eq!((partitions[0].error_code, partitions[0].high_watermark), (0, until as i64));
        contents.extend(contents_of(&partitions[0].records));
    }
    contents
}

#[test]
fn batches_evicted_from_the_ring_are_read_from_files() {
    let mut fixture = Fixture::standard(2);
    let mut client = fixture.connect();
    fill(&mut fixture, &mut client, 0..300, 4000);
    assert_eq!(read_all(&mut fixture, &mut client, 300, DEFAULT_FETCH), (0..300).collect::<Vec<u64>>());
    // The first batch is returned whole even if it exceeds the requested size.
    let small = FetchOptions { partition_size_max: 10, ..DEFAULT_FETCH };
    assert_eq!(read_all(&mut fixture, &mut client, 300, small), (0..300).collect::<Vec<u64>>());
    assert!(fixture.js_frames.is_empty());
}

#[test]
fn a_published_partition_is_not_published_again_until_it_changes() {
    let mut fixture = Fixture::standard(1);
    let mut client = fixture.connect();
    fill(&mut fixture, &mut client, 0..1, 100);
    (0..100).for_each(|_| fixture.run());
    assert_eq!(fixture.store().take_changed_partitions().count(), 0);
}

#[test]
fn delayed_fetch_returns_the_first_batch_or_nothing_on_timeout() {
    let mut fixture = Fixture::standard(3);
    let (mut reader, mut writer) = (fixture.connect(), fixture.connect());
    reader.send(&fetch(1, FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH }, "t", &[(0, 0), (1, 0), (2, 0)]));
    for _ in 0..200 {
        fixture.run();
        assert!(reader.read_response(usize::MAX).is_none(), "no records are available yet");
    }
    fill(&mut fixture, &mut writer, 0..1, 100);
    let (_, partitions) = fixture.await_fetch_response(&mut reader);
    assert_eq!(contents_of(&partitions[0].records), [0]);
    assert!(partitions[1].records.is_empty() && partitions[2].records.is_empty());

    reader.send(&fetch(2, FetchOptions { wait_ms: 1000, ..DEFAULT_FETCH }, "t", &[(1, 0)]));
    (0..50).for_each(|_| fixture.run());
    assert!(reader.read_response(usize::MAX).is_none() && fixture.fast_path.deadline_ms().is_some());
    fixture.elapsed_ms += 1000;
    let (_, partitions) = fixture.await_fetch_response(&mut reader);
    assert!(partitions[0].records.is_empty() && fixture.js_frames.is_empty());
}

#[test]
fn fetch_waits_until_min_bytes_are_available() {
    let mut fixture = Fixture::standard(4);
    let (mut reader, mut writer) = (fixture.connect(), fixture.connect());
    reader.send(&fetch(1, FetchOptions { size_min: 3000, wait_ms: 100_000, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    fill(&mut fixture, &mut writer, 0..2, 1000);
    (0..50).for_each(|_| fixture.run());
    assert!(reader.read_response(usize::MAX).is_none());
    fill(&mut fixture, &mut writer, 2..3, 1000);
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut reader).1[0].records), [0, 1, 2]);
}

/// A delayed fetch would block later requests on its connection, and other clients may be waiting for those.
#[test]
fn delayed_fetch_completes_when_a_slow_path_request_follows_it() {
    let mut fixture = Fixture::standard(5);
    let mut client = fixture.connect();
    client.send(&fetch(1, FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    (0..20).for_each(|_| fixture.run());
    client.send(&Frame::request(11, 5, 2).0);
    let (_, partitions) = fixture.await_fetch_response(&mut client);
    assert!(partitions[0].records.is_empty());
    fixture.run_until(|fixture| fixture.js_frames.len() == 1);
}

#[test]
fn stalled_consumer_holds_no_read_memory() {
    let settings = FastPathSettings { read_size_max: 1 << 20, ..SETTINGS };
    let harness = Harness::on_sim_disk(&SimDisk::seeded(6), small_config());
    let mut fixture = Fixture::over(harness, 6, settings).with_topic(1, small_log());
    let mut writer = fixture.connect();
    fill(&mut fixture, &mut writer, 0..300, 4000);
    let mut slow: Vec<Client> = (0..10).map(|_| fixture.connect()).collect();
    slow.iter().for_each(|client| client.send(&fetch(1, DEFAULT_FETCH, "t", &[(0, 0)])));
    (0..2000).for_each(|_| fixture.run());
    // If the stalled consumers kept their read buffers, the read budget would be exhausted.
    let mut quick = fixture.connect();
    assert_eq!(read_all(&mut fixture, &mut quick, 300, DEFAULT_FETCH).len(), 300);
    for client in &mut slow {
        assert_eq!(contents_of(&fixture.await_fetch_response(client).1[0].records)[..3], [0, 1, 2]);
    }
}

#[test]
fn deleting_records_during_a_response_closes_the_connection() {
    let mut fixture = Fixture::standard(7);
    fixture.sim.set_send_buffer_size(2000);
    let mut client = fixture.connect();
    fill(&mut fixture, &mut client, 0..100, 4000);
    client.send(&fetch(1, DEFAULT_FETCH, "t", &[(0, 0)]));
    (0..200).for_each(|_| fixture.run());
    let handle = fixture.handles[0];
    fixture.store().partition_op(handle, RequestId(1), PartitionOp::LogStart { to: Offset(90) });
    for _ in 0..5000 {
        fixture.run();
        assert!(client.read_response(100).is_none(), "part of the response has been deleted");
    }
    assert!(client.has_ended() && fixture.closed == 1);
    let mut next = fixture.connect();
    next.send(&fetch(2, DEFAULT_FETCH, "t", &[(0, 95)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut next).1[0].records), (95..100).collect::<Vec<u64>>());
}

#[test]
fn offset_that_is_tiered_or_deleted_while_a_fetch_waits_is_left_to_the_slow_path() {
    for (is_tiered, log_start) in [(true, 2), (false, 8)] {
        let mut fixture = Fixture::standard(7);
        let mut client = fixture.connect();
        fill(&mut fixture, &mut client, 0..10, 100);
        client.send(&fetch(1, FetchOptions { size_min: 100_000, wait_ms: 1000, ..DEFAULT_FETCH }, "t", &[(0, 3)]));
        (0..200).for_each(|_| fixture.run());
        let handle = fixture.handles[0];
        if is_tiered {
            fixture.store().set_remote_start(handle, Offset(2));
        }
        fixture.store().partition_op(handle, RequestId(1), PartitionOp::LogStart { to: Offset(8) });
        (0..200).for_each(|_| fixture.run());
        fixture.elapsed_ms += 1000;
        let (_, partitions) = fixture.await_fetch_response(&mut client);
        assert_eq!((partitions[0].error_code, partitions[0].log_start, partitions[0].records.len()), (0, log_start, 0));
        client.send(&fetch(2, DEFAULT_FETCH, "t", &[(0, 3)]));
        fixture.run_until(|fixture| fixture.js_frames.len() == 1);
    }
}

/// Error responses and epoch validation are handled in TypeScript.
#[test]
fn ineligible_fetches_take_the_slow_path() {
    let mut fixture = Fixture::standard(8);
    let frames = [
        fetch(1, DEFAULT_FETCH, "t", &[(0, 7)]),
        fetch(1, DEFAULT_FETCH, "t", &[(0, -1)]),
        fetch(1, DEFAULT_FETCH, "t", &[(5, 0)]),
        fetch(1, DEFAULT_FETCH, "u", &[(0, 0)]),
        fetch(1, FetchOptions { session_id: 5, session_epoch: 1, ..DEFAULT_FETCH }, "t", &[(0, 0)]),
    ];
    for (index, frame) in frames.iter().enumerate() {
        let client = fixture.connect();
        client.send(frame);
        fixture.run_until(|fixture| fixture.js_frames.len() == index + 1);
    }
    assert_eq!(fixture.fast_path.env.counters.requests, 0);
}

#[test]
fn shutdown_completes_delayed_fetches() {
    let mut fixture = Fixture::standard(9);
    let mut client = fixture.connect();
    client.send(&fetch(1, FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    (0..20).for_each(|_| fixture.run());
    fixture.fast_path.stop();
    assert_eq!(decode_fetch_response(&fixture.await_response(&mut client)).0, 1);
    client.send(&fetch(2, DEFAULT_FETCH, "t", &[(0, 0)]));
    fixture.run_until(|fixture| fixture.js_frames.len() == 1);
}

#[test]
fn fetch_with_large_min_bytes_does_not_wait_when_the_log_has_more() {
    let settings = FastPathSettings { response_size_max: 4 << 20, ..SETTINGS };
    let harness = Harness::on_sim_disk(&SimDisk::seeded(4), small_config());
    let mut fixture = Fixture::over(harness, 4, settings).with_topic(1, small_log());
    let mut client = fixture.connect();
    fill(&mut fixture, &mut client, 0..1000, 4000);
    let large =
        FetchOptions { size_min: 2 << 20, size_max: 4 << 20, partition_size_max: 4 << 20, wait_ms: 100_000, ..DEFAULT_FETCH };
    client.send(&fetch(1, large, "t", &[(0, 0)]));
    assert!(!fixture.await_fetch_response(&mut client).1[0].records.is_empty());
}

#[test]
fn sends_from_files_are_limited_only_while_the_thread_has_live_traffic() {
    let mut fixture = Fixture::standard(5);
    let mut client = fixture.connect();
    fill(&mut fixture, &mut client, 0..1, 100);
    assert_eq!(fixture.fast_path.env.catch_up_size_max(), 256 << 10);
    // The store's timers for that append run first.
    for elapsed_ms in [0, 60_000, 62_000, 64_000] {
        fixture.elapsed_ms = elapsed_ms;
        (0..200).for_each(|_| fixture.run());
    }
    client.send(&fetch(1, DEFAULT_FETCH, "t", &[(0, 0)]));
    fixture.await_fetch_response(&mut client);
    assert_eq!(fixture.fast_path.env.catch_up_size_max(), usize::MAX);
}

#[test]
fn only_the_first_batch_may_exceed_the_response_limit() {
    let mut fixture = Fixture::standard(5);
    let mut client = fixture.connect();
    for content in 0..60 {
        let batches: Vec<_> = (0..3).map(|index| (index, batch_of(content, 9000))).collect();
        client.send(&produce(0, -1, "t", &batches));
        fixture.await_produce_response(&mut client);
    }
    let small = FetchOptions { size_max: 1000, partition_size_max: 1000, ..DEFAULT_FETCH };
    client.send(&fetch(1, small, "t", &[(0, 0), (1, 0), (2, 0)]));
    let sizes: Vec<usize> = fixture.await_fetch_response(&mut client).1.iter().map(|one| one.records.len()).collect();
    assert!(sizes[0] > 9000 && sizes[1..] == [0, 0], "{sizes:?}");
}

#[test]
fn memory_of_a_disconnected_consumer_goes_to_a_waiting_fetch() {
    let disk = SimDisk::seeded(3);
    let settings = FastPathSettings { read_size_max: 1 << 20, ..SETTINGS };
    let mut fixture = Fixture::over(Harness::on_sim_disk(&disk, small_config()), 3, settings).with_topic(1, small_log());
    let mut writer = fixture.connect();
    fill(&mut fixture, &mut writer, 0..300, 4000);
    let (departing, mut waiting) = (fixture.connect(), fixture.connect());
    // Let the deadlines of the earlier requests pass.
    fixture.elapsed_ms = 5_000;
    (0..200).for_each(|_| fixture.run());
    departing.send(&fetch(1, DEFAULT_FETCH, "t", &[(0, 0)]));
    (0..50).for_each(|_| fixture.poll_io());
    waiting.send(&fetch(1, FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    (0..50).for_each(|_| fixture.poll_io());
    assert!(waiting.read_response(usize::MAX).is_none());
    departing.reset();
    for _ in 0..900 {
        disk.advance(1_000_000);
        fixture.poll_io();
        if waiting.read_response(usize::MAX).is_some() {
            return;
        }
    }
    panic!("the fetch still waits for memory although no read is in flight");
}

#[test]
fn delayed_fetch_holds_no_read_memory() {
    let settings = FastPathSettings { read_size_max: 1 << 20, ..SETTINGS };
    let mut fixture =
        Fixture::over(Harness::on_sim_disk(&SimDisk::seeded(8), small_config()), 8, settings).with_topic(2, small_log());
    let (mut writer, mut patient, mut quick) = (fixture.connect(), fixture.connect(), fixture.connect());
    writer.send(&produce(0, -1, "t", &[(1, batch_of(0, 100))]));
    fixture.await_produce_response(&mut writer);
    // Later batches evict the first one from the ring, so it must be read from disk.
    fill(&mut fixture, &mut writer, 0..300, 4000);
    patient.send(&fetch(1, FetchOptions { size_min: 2000, wait_ms: 300_000, ..DEFAULT_FETCH }, "t", &[(1, 0)]));
    (0..200).for_each(|_| fixture.run());
    assert!(patient.read_response(usize::MAX).is_none());
    quick.send(&fetch(1, FetchOptions { wait_ms: 300_000, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut quick).1[0].records)[..3], [0, 1, 2]);
    writer.send(&produce(0, -1, "t", &[(1, batch_of(1, 2000))]));
    fixture.await_produce_response(&mut writer);
    assert_eq!(contents_of(&fixture.await_fetch_response(&mut patient).1[0].records)[0], 0);
}

/// Small reads would otherwise starve large ones.
#[test]
fn read_memory_is_granted_in_fifo_order_skipping_closed_connections() {
    let settings = FastPathSettings { read_size_max: 1 << 20, ..SETTINGS };
    let mut fixture =
        Fixture::over(Harness::on_sim_disk(&SimDisk::seeded(9), small_config()), 9, settings).with_topic(1, small_log());
    let mut writer = fixture.connect();
    fill(&mut fixture, &mut writer, 0..300, 4000);
    (0..200).for_each(|_| fixture.run());
    let mut clients: Vec<Client> = (0..3).map(|_| fixture.connect()).collect();
    fixture.is_disk_stalled = true;
    for (client, size) in clients.iter().zip([600 << 10, 900 << 10, 300 << 10]) {
        client.send(&fetch(1, FetchOptions { partition_size_max: size, wait_ms: 300_000, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
        (0..50).for_each(|_| fixture.run());
    }
    assert_eq!(fixture.fast_path.kafka.lookups.memory.used(), 600 << 10);
    clients.remove(1).reset();
    (0..50).for_each(|_| fixture.run());
    assert_eq!(fixture.fast_path.kafka.lookups.memory.used(), 900 << 10);
    fixture.is_disk_stalled = false;
    for client in &mut clients {
        assert_eq!(contents_of(&fixture.await_fetch_response(client).1[0].records)[..3], [0, 1, 2]);
    }
}

/// Starts a fetch that fills its socket, compacts the log, and lets this much time pass before the client reads on.
fn compact_during_a_response(elapsed_ms: u64) -> (Fixture, Client) {
    let mut fixture = Fixture::standard(12);
    fixture.sim.set_send_buffer_size(2000);
    let mut client = fixture.connect();
    for offset in 0..100 {
        client.send(&produce(0, -1, "t", &[(0, keyed(offset, 1000))]));
        fixture.await_produce_response(&mut client);
    }
    let handle = fixture.handles[0];
    fixture.store().configure_compaction(handle, Some(CompactionConfig::default())).unwrap();
    fixture.store().dirty_logs();
    client.send(&fetch(1, DEFAULT_FETCH, "t", &[(0, 0)]));
    (0..300).for_each(|_| fixture.run());
    let plan = fixture.store().plan_cleaning(handle).expect("closed segments are checkpointed");
    let result = run_cleaner(&fixture.harness, &plan, 1 << 12).unwrap();
    assert!(fixture.store().swap_cleaned(handle, &plan, &result));
    fixture.elapsed_ms += elapsed_ms;
    (0..300).for_each(|_| fixture.run());
    (fixture, client)
}

#[test]
fn a_half_sent_response_continues_with_the_batches_that_compaction_has_replaced() {
    let (mut fixture, mut client) = compact_during_a_response(50_000);
    let offsets = |records: &[u8]| decode(records).unwrap().iter().map(|batch| batch.header.base_offset).collect::<Vec<_>>();
    assert_eq!(offsets(&fixture.await_fetch_response(&mut client).1[0].records), (0..100).collect::<Vec<_>>());
    // The ring still holds the old batches.
    client.send(&fetch(2, DEFAULT_FETCH, "t", &[(0, 1)]));
    assert_eq!(offsets(&fixture.await_fetch_response(&mut client).1[0].records)[..3], [4, 8, 12]);
}

#[test]
fn a_half_sent_response_ends_its_connection_once_the_replaced_files_are_deleted() {
    let (mut fixture, mut client) = compact_during_a_response(61_000);
    for _ in 0..1000 {
        fixture.run();
        assert!(client.read_response(1000).is_none(), "the response must not continue with other bytes");
    }
    assert!(client.has_ended() && fixture.closed == 1);
}

#[test]
fn requests_that_cost_more_than_their_partitions_explain_take_the_slow_path() {
    let batch = batch_of(0, 100);
    let head = Frame::request(0, 8, 1).i16(-1).i16(-1).i32(1000).i32(1001).text("t").i32(1).i32(0).bytes(&batch);
    let empty_topics = (0..1000).fold(head, |frame, _| frame.text("t").i32(0)).0;
    let mut long_rack = fetch(1, DEFAULT_FETCH, "t", &[(0, 0)]);
    long_rack.truncate(long_rack.len() - 2);
    let long_rack = Frame(long_rack).text(&"r".repeat(2000)).0;
    for request in [empty_topics, long_rack, fetch(1, DEFAULT_FETCH, "t", &[(0, 0), (1, 0), (0, 0)])] {
        let mut fixture = Fixture::standard(1);
        let client = fixture.connect();
        client.send(&request);
        fixture.run_until(|fixture| fixture.js_frames.len() == 1);
        assert_eq!(fixture.fast_path.env.counters.requests, 0);
    }
}

#[test]
fn connection_that_pipelines_wide_fetches_leaves_the_fast_path() {
    let mut fixture = Fixture::seeded(1).with_topic(257, small_log());
    let mut client = fixture.connect();
    let offsets: Vec<(i32, i64)> = (0..257).map(|index| (index, 0)).collect();
    (0..2).for_each(|id| client.send(&fetch(id, FetchOptions { wait_ms: 100_000, ..DEFAULT_FETCH }, "t", &offsets)));
    fixture.await_response(&mut client);
    fixture.run_until(|fixture| fixture.js_frames.len() == 1);
    assert_eq!(fixture.fast_path.env.counters.requests, 1);
}
