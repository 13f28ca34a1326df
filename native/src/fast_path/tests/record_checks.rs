//! Tests which batches the fast path stores when a topic's rules or a visitor's apply to their records.

use super::fixture::TOPIC;
use super::messages::{WebSocketClient, WebSocketFixture, message};
use crate::fast_path::{Outcome, Protocol};
use crate::net::SlowPathState;
use crate::protocol::records::batch::HEADER_SIZE;
use crate::protocol::records::build::{BatchBuilder, NewRecord};
use crate::protocol::records::compression::Compression;
use crate::protocol::records::key_set::KeySet;
use crate::protocol::records::rules::TopicRules;
use crate::protocol::records::visitor::VisitorRules;

pub fn keyed(keys: &[Option<&str>]) -> BatchBuilder {
    keys.iter().fold(BatchBuilder::new(), |builder, key| {
        builder.record(&NewRecord { key: key.map(str::as_bytes), ..NewRecord::default() })
    })
}

fn with_value(size: usize) -> BatchBuilder {
    BatchBuilder::new().record(&NewRecord { key: Some(b"ann"), value: Some(&vec![0; size]), ..NewRecord::default() })
}

pub fn visitor_rules() -> VisitorRules {
    let keys = Some(KeySet::new(vec![b"ann"[..].into(), [].into()], vec![b"ann/"[..].into()]));
    VisitorRules {
        keys,
        batch_size_max: 2000,
        record_size_max: 1000,
        headers_max: 1,
        author_headers: vec![("by".into(), "ann".into())],
    }
}

fn with_rules(rules: TopicRules) -> (WebSocketFixture, WebSocketClient) {
    let mut server = WebSocketFixture::seeded(1);
    server.fixture.set_policy(|policy| policy.produce.as_mut().unwrap().rules = rules);
    let client = server.connect();
    (server, client)
}

/// Whether the batch was stored. Otherwise it must have gone to JavaScript.
fn is_stored(server: &mut WebSocketFixture, client: &WebSocketClient, batch: Vec<u8>) -> bool {
    client.send(&message(1, &[(0, batch)]));
    server.settle();
    let responses_count = client.messages().len();
    assert_eq!(responses_count + server.js_frames.len(), 1);
    server.process_in_js(SlowPathState::Idle);
    responses_count == 1
}

const COMPACTED: TopicRules = TopicRules { needs_keys: true, ..TopicRules::NONE };

#[test]
fn compacted_topic_takes_only_batches_whose_records_all_have_keys() {
    let (mut server, client) = with_rules(COMPACTED);
    for compression in Compression::ALL {
        assert!(is_stored(&mut server, &client, keyed(&[Some("a"), Some("")]).compression(compression).finish()));
        assert!(!is_stored(&mut server, &client, keyed(&[Some("a"), None, Some("b")]).compression(compression).finish()));
    }
}

#[test]
fn record_that_is_too_old_sends_its_batch_to_javascript() {
    let (mut server, client) = with_rules(TopicRules { timestamp_before_max_ms: 60_000, ..TopicRules::NONE });
    let now = server.fixture.now().wall_ms;
    for (timestamp, expected) in [(now, true), (-1, true), (now - 60_001, false)] {
        let records = [now, timestamp, now].map(|timestamp| NewRecord { timestamp, ..NewRecord::default() });
        assert_eq!(
            is_stored(&mut server, &client, records.iter().fold(BatchBuilder::new(), BatchBuilder::record).finish()),
            expected
        );
    }
}

#[test]
fn malformed_records_and_decompression_bombs_go_to_javascript() {
    let (mut server, client) = with_rules(COMPACTED);
    let mut malformed = keyed(&[Some("a")]).finish();
    malformed[HEADER_SIZE] = 0x7e;
    assert!(!is_stored(&mut server, &client, malformed));
    assert!(is_stored(&mut server, &client, with_value(10_000).compression(Compression::Zstd).finish()));
    assert!(!is_stored(&mut server, &client, with_value(500_000).compression(Compression::Zstd).finish()));
}

#[test]
fn pipelined_batches_that_are_expensive_to_check_do_not_wait_for_each_other() {
    let (mut server, client) = with_rules(COMPACTED);
    (1..=4).for_each(|id| client.send(&message(id, &[(0, with_value(500_000).compression(Compression::Zstd).finish())])));
    server.settle();
    server.process_in_js(SlowPathState::Idle);
    server.settle();
    assert_eq!(server.js_frames.len(), 3);
}

#[test]
fn store_still_checks_the_crc_of_a_batch_whose_records_were_checked() {
    let (mut server, client) = with_rules(COMPACTED);
    let mut batch = with_value(100).finish();
    batch[HEADER_SIZE + 50] ^= 1;
    client.send(&message(1, &[(0, batch)]));
    server.settle();
    let rejection = server.fixture.fast_path.messages.take_rejection().unwrap();
    assert!(matches!(rejection.outcomes[..], [(Outcome::Rejected(_), _)]));
}

#[test]
fn visitor_grant_covers_only_plain_batches_with_its_keys_and_producers_at_any_time() {
    let mut server = WebSocketFixture::seeded(1);
    server.fixture.set_policy(|policy| {
        let produce = policy.produce.as_mut().unwrap();
        (produce.partitions_count, produce.rules.timestamp_after_max_ms) = (1, 1000);
    });
    server.fixture.fast_path.require_grants();
    let client = server.connect();
    for producer_id in [Some(7), Some(8), None] {
        server.fixture.fast_path.grant_visitor(Protocol::WebSocket, client.number, TOPIC, visitor_rules(), producer_id, 1000);
    }
    let own = || keyed(&[Some("ann"), Some("ann/1"), Some("")]);
    let mut stores = |batch: BatchBuilder| is_stored(&mut server, &client, batch.finish());
    assert!([own(), own().producer(7, 0, 0), own().producer(8, 0, 0), with_value(900)].into_iter().all(&mut stores));
    assert!(stores(own().record(&NewRecord { key: Some(b"ann"), timestamp: 1 << 50, ..NewRecord::default() })));
    let others = [Some("anna"), Some("bob/1"), None].map(|key| keyed(&[Some("ann"), key]));
    assert!(!others.into_iter().chain([own().producer(9, 0, 0), with_value(1000)]).any(&mut stores));
    assert!(!Compression::ALL[1..].iter().any(|compression| stores(own().compression(*compression))));
    server.fixture.fast_path.revoke_grants(Protocol::WebSocket, client.number);
    assert!(!is_stored(&mut server, &client, own().finish()));
}

#[test]
fn batch_that_its_author_headers_make_too_large_for_its_topic_goes_to_javascript() {
    let mut server = WebSocketFixture::seeded(1);
    server.fixture.set_policy(|policy| {
        let produce = policy.produce.as_mut().unwrap();
        (produce.partitions_count, produce.batch_size_max) = (1, with_value(500).finish().len());
    });
    server.fixture.fast_path.require_grants();
    let client = server.connect();
    server.fixture.fast_path.grant_visitor(Protocol::WebSocket, client.number, TOPIC, visitor_rules(), None, 1000);
    assert!(is_stored(&mut server, &client, with_value(493).finish()));
    assert!(!is_stored(&mut server, &client, with_value(494).finish()));
}
