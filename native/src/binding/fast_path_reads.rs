//! Lets TypeScript use the Kafka fetch sessions (KIP-227) that are kept in Rust. One connection's Fetch requests may be served by
//! native code (the *fast path*) or by TypeScript (the *slow path*), and both must see the same session.
//!
//! For a request that it serves, TypeScript (ts/gateway/kafka/fetch-session.ts) first calls `accept_fetch`. That expands an
//! incremental request into one that lists all partitions of the session. After reading them, it calls `record_fetch_response` to
//! learn which partitions are unchanged, and leaves those out of the response.

use super::borrowed_array::BorrowedArray;
use super::fast_path::BindingFastPath;
use super::guarded;
use crate::fast_path::fetch_sessions::{PartitionReport, SessionError, SessionRequest};
use crate::protocol::kafka::FetchRequest;
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;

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
