//! Wire formats as pure functions on bytes: record batches, and the Kafka and WebSocket messages that the fast path handles.

#[cfg(not(feature = "loom"))]
pub mod kafka;
pub mod records;
#[cfg(not(feature = "loom"))]
pub mod websocket;
