//! Byte-level codecs for the most frequent messages of the WebSocket protocol, so that Rust can handle them without waking
//! JavaScript: produces, credit, pushed batches, pings (`ping.rs`), and a table's rows and heartbeats (`rows.rs`). All functions
//! are pure.
//!
//! ```text
//!   message ─► produce_message.rs ─► batches to append ─► replies.rs ─► frame
//!                                    batches to push ───► replies.rs ─► frame prefix that precedes them
//! ```
//! `packages/protocol/src/proto` is the complete codec and the reference. Any message accepted here decodes to the same values
//! there, and the encoded output is byte-identical. A malformed or unusual message is declined and goes to the TypeScript codec.

mod fields;
mod ping;
mod produce_message;
mod replies;
mod rows;

#[cfg(any(test, feature = "testing"))]
pub(crate) use fields::FieldWriter;
pub use ping::{NodeStatus, read_ping, write_pong};
pub use produce_message::{ProduceEntry, ProduceMessage, read_credit};
pub use replies::{Push, StoredBatch, write_produce_reply, write_push_head, write_unacknowledged_reply};
pub use rows::{
    Rank, RowFields, RowsHead, compress_rows, encode_heartbeat, encode_row, encode_rows_head, write_log_start, write_stream_load,
};
