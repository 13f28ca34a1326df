//! Tracks each connection's work in JavaScript, so that the fast path (`fast_path/messages.rs`) knows whether it may handle
//! the connection's next frame.

use super::event::ConnectionNumber;
use super::{Net, Phase};
use crate::io::socket::Sockets;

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

impl<S: Sockets> Net<S> {
    pub fn set_slow_path_state(&mut self, number: ConnectionNumber, state: SlowPathState) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.slow_path.state = state;
        }
    }

    /// JavaScript's state for the connection, taking unprocessed frames into account.
    #[must_use]
    pub fn slow_path_state(&self, number: ConnectionNumber) -> SlowPathState {
        let open = self.connections.get(number).filter(|connection| connection.phase == Phase::Open);
        match open.map(|connection| &connection.slow_path) {
            Some(SlowPathTracker { state: SlowPathState::Idle, unprocessed: 1.., .. }) => SlowPathState::Quick,
            Some(tracker) => tracker.state,
            None => SlowPathState::Busy,
        }
    }

    /// Records that a frame was delivered to JavaScript.
    pub fn on_frame_delivered(&mut self, number: ConnectionNumber) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.slow_path.unprocessed += 1;
        }
    }

    /// Records that JavaScript has processed a delivered frame.
    pub fn on_frame_processed(&mut self, number: ConnectionNumber) {
        if let Some(connection) = self.connections.get_mut(number) {
            connection.slow_path.unprocessed = connection.slow_path.unprocessed.saturating_sub(1);
        }
    }
}
