//! Settings for tests, and shortcuts that only they take. A node receives every setting from TypeScript.

use crate::compaction::CleanOptions;
use crate::consensus::{Consensus, ConsensusError, ReadyOutput};
use crate::io::Io;
use crate::net::{ConnectionLimiter, ConnectionLimits, Framing, NetSettings};

impl Default for NetSettings {
    fn default() -> Self {
        Self {
            framing: Framing::Kafka,
            frame_size_max: 100 << 20,
            chunk_size: 16 << 10,
            in_flight_max: 64,
            tick_size_max: 256 << 10,
            idle_ms: 600_000,
            slow_frame_ms: 30_000,
            handshake_ms: 10_000,
            linger_ms: 2_000,
            unsent_max: 1 << 20,
            unsent_total_max: 16 << 20,
        }
    }
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            count_max: usize::MAX,
            per_address_max: None,
            sockets_max: usize::MAX,
            proxies: Vec::new(),
            has_admin_listener: false,
            threads_count: 1,
            requires_login: false,
        }
    }
}

impl Default for ConnectionLimiter {
    fn default() -> Self {
        Self::new(ConnectionLimits::default())
    }
}

impl Default for CleanOptions {
    /// Options for tests.
    fn default() -> Self {
        Self { map_size_max: 1 << 20, hash_key: [7; 16], chunk_size: 16 << 10, output_size_max: u64::MAX }
    }
}

impl Consensus {
    /// Like `take_ready`, but makes everything durable, so that nothing is held back.
    ///
    /// # Errors
    /// Same as `end_write`.
    pub fn process_ready(&mut self, io: &mut dyn Io) -> Result<ReadyOutput, ConsensusError> {
        let mut output = self.take_ready()?;
        if self.state().needs_write {
            self.write_now(io, None)?;
            let ReadyOutput { committed, outgoing, .. } = self.take_ready()?;
            output.committed.extend(committed);
            output.outgoing.extend(outgoing);
        }
        Ok(output)
    }
}
