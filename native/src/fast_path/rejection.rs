//! The outcomes of appends on the *fast path*, the native code that serves routine requests without JavaScript. It builds only
//! successful Produce responses. If any batch of a request fails, the request goes to TypeScript as a `Rejection`, so that the
//! mapping to Kafka's error codes has one home.

use crate::net::ConnectionNumber;
use crate::storage::AppendError;
use crate::storage::log::partition::Ack;

/// The outcome of appending one batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Stored(Ack),
    Rejected(AppendError),
    /// The request timed out before the outcome was known.
    TimedOut,
    /// The failure that a leader on another node has reported, as JSON.
    Failed(String),
}

/// A request with a batch that was not stored, or may not have been. TypeScript builds its response.
#[derive(Debug)]
pub struct Rejection {
    pub connection: ConnectionNumber,
    /// The request's sequence number, to pass to `Clients::respond_to_rejected` with the response.
    pub request: u64,
    /// The request without its records.
    pub outline: Vec<u8>,
    /// The outcome and log start offset of each partition in the request. A stored batch's timestamp is its log append time,
    /// or -1.
    pub outcomes: Vec<(Outcome, u64)>,
}
