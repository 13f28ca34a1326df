//! Tracks each connection's work in JavaScript (the *slow path*), so that the native *fast path* (`fast_path/messages.rs`) knows
//! whether it may handle the connection's next frame. Both can append a client's batches, and the fast path must not overtake a
//! produce request that JavaScript still has. JavaScript reports its state, and this file adds the frames that are on their way
//! to it.

/// The work that JavaScript has in progress for a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SlowPathState {
    /// The connection has many requests in progress, or is not accepting any. New frames go to JavaScript.
    #[default]
    Busy,
    /// Produce requests are in progress, and complete as soon as the log responds. The fast path may hold new frames until then.
    Quick,
    /// No produce request is in progress. The fast path may handle the next frame.
    Idle,
}

#[derive(Default)]
pub struct SlowPathTracker {
    state: SlowPathState,
    /// Frames delivered to JavaScript that it has not processed yet.
    unprocessed: u32,
}

impl SlowPathTracker {
    pub fn set_state(&mut self, state: SlowPathState) {
        self.state = state;
    }

    pub fn state(&self) -> SlowPathState {
        if self.state == SlowPathState::Idle && self.unprocessed > 0 { SlowPathState::Quick } else { self.state }
    }

    pub fn has_unprocessed(&self) -> bool {
        self.unprocessed > 0
    }

    pub fn on_frame_delivered(&mut self) {
        self.unprocessed += 1;
    }

    pub fn on_frame_processed(&mut self) {
        self.unprocessed = self.unprocessed.saturating_sub(1);
    }
}
