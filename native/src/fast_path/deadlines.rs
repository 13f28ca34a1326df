//! The times at which the thread must look at its connections again, such as when a waiting request times out. The caller
//! remembers each connection's current deadline, and passes it in to change or remove it.

use crate::net::ConnectionNumber;
use std::collections::BTreeSet;

/// Ordered set with one deadline per connection. A deadline may be earlier than necessary, which costs one extra check, but
/// is never later.
#[derive(Default)]
pub struct Deadlines(BTreeSet<(u64, ConnectionNumber)>);

impl Deadlines {
    #[must_use]
    pub fn first_ms(&self) -> Option<u64> {
        self.0.first().map(|(due_ms, _)| *due_ms)
    }

    pub fn change(&mut self, connection: ConnectionNumber, from_ms: Option<u64>, to_ms: u64) {
        self.remove(connection, from_ms);
        self.0.insert((to_ms, connection));
    }

    pub fn remove(&mut self, connection: ConnectionNumber, due_ms: Option<u64>) {
        if let Some(due_ms) = due_ms {
            self.0.remove(&(due_ms, connection));
        }
    }

    /// Removes and returns a connection whose deadline has passed.
    pub fn pop(&mut self, now_ms: u64) -> Option<ConnectionNumber> {
        self.first_ms().filter(|due_ms| *due_ms <= now_ms)?;
        self.0.pop_first().map(|(_, connection)| connection)
    }
}
