use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Tracks the current activity and its start time, so that a hang can be reported with its location. Clones share the same
/// state.
#[derive(Clone)]
pub struct Watchdog {
    current: Arc<Mutex<(Instant, String)>>,
}

impl Default for Watchdog {
    fn default() -> Self {
        Self { current: Arc::new(Mutex::new((Instant::now(), "nothing yet".to_owned()))) }
    }
}

impl Watchdog {
    /// Records the start of a new activity, which ends the previous one.
    pub fn start(&self, activity: String) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = (Instant::now(), activity);
    }

    /// Returns the current activity if it has been running for more than `longer_than`.
    #[must_use]
    pub fn stuck(&self, longer_than: Duration) -> Option<String> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        (current.0.elapsed() > longer_than).then(|| current.1.clone())
    }
}
