//! Exports the fast path's feeds and fetch sessions.

use super::borrowed_array::BorrowedArray;
use super::event_abi::exact;
use super::fast_path::BindingFastPath;
use super::guarded;
use crate::fast_path::feeds::{Feed, FeedIsolation};
use crate::fast_path::fetch_sessions::{PartitionReport, SessionError, SessionRequest};
use crate::fast_path::PartitionKey;
use crate::protocol::kafka::FetchRequest;
use crate::storage::types::TopicId;
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;

/// A partition whose new batches the fast path is to push to subscribers.
#[napi(object, js_name = "DelegatedFeed")]
pub struct BindingFeed {
    pub channel: u32,
    /// The topic id as 32 hexadecimal digits.
    pub topic: String,
    pub partition: u32,
    pub shard: u32,
    pub handle: u32,
    #[napi(ts_type = "'read_uncommitted' | 'read_committed' | 'mixed'")]
    pub isolation: String,
    pub next: f64,
    /// Bytes of credit that every subscriber has been granted.
    pub credit: f64,
    /// JavaScript is notified when the credit falls below this.
    pub credit_min: f64,
}

/// Progress of a feed since it was delegated.
#[napi(object, js_name = "FeedProgress")]
pub struct BindingFeedProgress {
    pub next: f64,
    pub high_watermark: f64,
    pub last_stable: f64,
    pub log_start: f64,
    /// Batch bytes pushed, counted once regardless of the number of subscribers.
    pub size: f64,
    /// The leader epoch of the last batch pushed.
    pub leader_epoch: i32,
    pub pushes: f64,
    pub deliveries: f64,
}

/// A Fetch request that its session has accepted.
#[napi(object, js_name = "SessionFetch")]
pub struct BindingSessionFetch {
    /// 0 if the request has no session.
    pub session_id: i32,
    pub revision: u32,
    /// The frame of the equivalent full request.
    pub frame: Uint8Array,
}

#[napi]
impl BindingFastPath {
    /// Delegates a feed to the fast path. Returns false if the fast path cannot push from the feed's offset now.
    #[napi]
    pub fn delegate_feed(&mut self, feed: BindingFeed) -> bool {
        guarded(|| {
            let Some(topic) = TopicId::from_hex(&feed.topic) else { return false };
            let isolation = match feed.isolation.as_str() {
                "read_uncommitted" => FeedIsolation::Uncommitted,
                "read_committed" => FeedIsolation::Committed,
                _ => FeedIsolation::Mixed,
            };
            let BindingFeed { channel, partition, shard, handle, .. } = feed;
            let (next, credit, credit_min) = (feed.next as u64, feed.credit as usize, feed.credit_min as usize);
            let feed =
                Feed { channel, topic, partition, key: PartitionKey { shard, handle }, isolation, next, credit, credit_min };
            self.driver.net.borrow().is_some() && self.driver.fast_path.borrow_mut().delegate_feed(feed)
        })
    }

    #[napi]
    pub fn recall_feed(&mut self, channel: u32) -> Option<BindingFeedProgress> {
        guarded(|| {
            let progress = self.driver.fast_path.borrow_mut().messages.feeds.recall(channel)?;
            Some(BindingFeedProgress {
                next: exact(progress.next),
                high_watermark: exact(progress.high_watermark),
                last_stable: exact(progress.last_stable),
                log_start: exact(progress.log_start),
                size: exact(progress.size as u64),
                leader_epoch: progress.leader_epoch,
                pushes: exact(progress.pushes),
                deliveries: exact(progress.deliveries),
            })
        })
    }

    /// Passes a Fetch request of the slow path through the connection's session. Returns a Kafka error code if that fails.
    #[napi]
    pub fn accept_fetch(&mut self, connection: f64, frame: &[u8]) -> Either<BindingSessionFetch, i32> {
        guarded(|| {
            let mut fast_path = self.driver.fast_path.borrow_mut();
            let (connection, mut request) = (connection as u64, FetchRequest::default());
            if !fast_path.kafka.clients.has_connection(connection) || !request.read(frame) {
                return Either::B(SessionError::NotFound as i32);
            }
            match fast_path.kafka.fetches.sessions.expand(connection, &mut request, frame) {
                Ok(frame) => {
                    let SessionRequest { id, revision } = fast_path.kafka.fetches.sessions.accept(connection, &request, &frame);
                    Either::A(BindingSessionFetch { session_id: id, revision, frame: frame.into() })
                }
                Err(error) => Either::B(error as i32),
            }
        })
    }

    /// Records the response to an accepted fetch, and returns the indexes of the partitions to leave out of it. `reports` has
    /// three numbers per partition: high watermark, log start offset, and 1 if there is any other content.
    #[napi]
    pub fn record_fetch_response(
        &mut self,
        connection: f64,
        session_id: i32,
        revision: u32,
        mut reports: BorrowedArray,
    ) -> Vec<u32> {
        guarded(|| {
            let reports = reports.words().as_chunks().0.iter().map(|&[high_watermark, log_start, content]| PartitionReport {
                high_watermark: high_watermark as i64,
                log_start: log_start as i64,
                has_content: content != 0.0,
            });
            let request = SessionRequest { id: session_id, revision };
            let unchanged =
                self.driver.fast_path.borrow_mut().kafka.fetches.sessions.record_response(connection as u64, request, reports);
            unchanged.into_iter().map(|index| index as u32).collect()
        })
    }
}
