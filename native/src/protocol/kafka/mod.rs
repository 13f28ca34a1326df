//! Byte-level codecs for Kafka's Produce and Fetch APIs, which let the fast path serve requests without waking JavaScript.
//! All functions are pure. Decoding yields ranges into the frame, and encoding appends to the caller's buffer.
//!
//! ```text
//!   frame ─► request.rs header ─► produce_request.rs ─► records to append, an outline to keep ─► produce_response.rs ─► frame
//!                              └► fetch_request.rs ───► partitions to read ────────────────────► fetch_response.rs ───► frame
//!                                                                                                                with gaps
//! ```
//! `packages/protocol/src/kafka` is the complete codec and the reference. Any request accepted here decodes to the same values
//! there, and responses are byte-identical. This module therefore has no error messages: it declines a malformed or unusual
//! request, which then goes to the TypeScript codec.

mod fetch_request;
mod fetch_response;
mod produce_request;
mod produce_response;
mod reader;
mod request;
#[cfg(test)]
mod tests;
mod topics;
mod writer;

pub use fetch_request::{FetchPartition, FetchRequest};
pub use fetch_response::{AbortedTransaction, FetchPartitionResult, write_fetch_response};
pub use produce_request::{ProducePartition, ProduceRequest};
pub use produce_response::{ProducePartitionResult, write_produce_response};
pub use request::{Api, FETCH, PRODUCE, api_of};
pub use topics::{RequestedTopic, TopicName};
