//! The settings and counters of a `Net`, the connection layer of one thread. A *frame* is one Kafka request or WebSocket frame,
//! and a *tick* is one bounded round of the thread's socket work.

use super::frame::{FRAME_SIZE_LIMIT, Framing};

/// Limits and timeouts of a `Net`. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct NetSettings {
    pub framing: Framing,
    /// Maximum frame size, excluding the prefix.
    pub frame_size_max: u32,
    /// The allocation unit of receive memory, and the size of a connection's initial buffer.
    pub chunk_size: usize,
    /// The most frames per connection that are delivered and not yet completed.
    pub in_flight_max: u32,
    /// The most bytes that one connection receives in one tick.
    pub tick_size_max: usize,
    /// Idle timeout: time with no bytes in either direction and no request in progress.
    pub idle_ms: u64,
    /// Time allowed for a frame to arrive while other connections wait for the kind of memory that it holds (pool or oversize).
    pub slow_frame_ms: u64,
    /// Time allowed for a TLS handshake.
    pub handshake_ms: u64,
    /// How long input is still read after we close a connection, so that the peer sees EOF instead of a reset.
    pub linger_ms: u64,
    /// Memory limits for unsent bytes: per connection, and in total.
    pub unsent_max: usize,
    pub unsent_total_max: usize,
}

impl NetSettings {
    /// Validates the settings and returns an error message if they are invalid.
    pub fn check(&self) -> Result<(), String> {
        if self.frame_size_max > FRAME_SIZE_LIMIT {
            return Err(format!(
                "the maximum frame size of {} bytes exceeds the limit of {FRAME_SIZE_LIMIT}",
                self.frame_size_max
            ));
        }
        let counts = [self.in_flight_max as usize, self.tick_size_max];
        if counts.contains(&0) || self.idle_ms == 0 {
            return Err(
                "the in-flight limit, the per-tick receive limit and the idle timeout must be greater than zero".to_owned()
            );
        }
        Ok(())
    }

    /// The shorter form of `slow_frame_ms`, for a frame of which almost no bytes have arrived.
    #[must_use]
    pub fn stalled_frame_ms(&self) -> u64 {
        self.slow_frame_ms.min(1000)
    }

    /// Whether `more` bytes of memory may be used for unsent output, given the connection's usage (`own`) and the total (`all`).
    #[must_use]
    pub fn may_buffer(&self, own: usize, all: usize, more: usize) -> bool {
        own + more <= self.unsent_max && all + more <= self.unsent_total_max
    }
}

/// Cumulative counters since the `Net` was created.
#[derive(Clone, Copy, Debug, Default)]
pub struct NetCounters {
    pub ticks: u64,
    pub accepted: u64,
    pub rejected: u64,
    pub closed: u64,
    pub frames: u64,
    pub received_size: u64,
    pub sent_size: u64,
    /// The part of `sent_size` that was sent from files.
    pub file_size: u64,
    pub receives: u64,
    pub sends: u64,
    /// Bytes of partial frames that were copied to a larger buffer.
    pub moved_size: u64,
    /// Bytes copied into unsent buffers because a socket was full.
    pub buffered_size: u64,
    /// How often a connection had to wait for receive memory.
    pub waits: u64,
}
