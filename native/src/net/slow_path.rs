//! Tracks each connection's work in JavaScript, so that the fast path (`fast_path/messages.rs`) knows whether it may handle
//! the connection's next frame.

/// The work that JavaScript has in progress for a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SlowPathState {
    /// A request may take long, or the connection is not accepting requests. New frames go to JavaScript.
    #[default]
    Busy,
    /// All requests in progress complete as soon as the log responds. The fast path may hold new frames until then.
    Quick,
    /// No request is in progress. The fast path may handle the next frame.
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
        if self.state == SlowPathState::Idle && self.unprocessed > 0 {
            SlowPathState::Quick
        } else {
            self.state
        }
    }

    pub fn on_frame_delivered(&mut self) {
        self.unprocessed += 1;
    }

    pub fn on_frame_processed(&mut self) {
        self.unprocessed = self.unprocessed.saturating_sub(1);
    }
}
