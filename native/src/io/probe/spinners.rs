use crate::io::pin_thread_to_core;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// Keeps all cores out of sleep states until it is dropped. It runs one spinning thread per core at SCHED_IDLE priority,
/// which any other work preempts. A device interrupt then never waits for a core to wake up or for the next scheduler tick.
pub struct Spinners {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Spinners {
    #[must_use]
    pub fn start() -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let count = thread::available_parallelism().map_or(1, usize::from);
        let threads = (0..count).filter_map(|core| spawn_spinner(core, Arc::clone(&stop)).ok()).collect();
        Self { stop, threads }
    }
}

impl Drop for Spinners {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in mem::take(&mut self.threads) {
            let _ = thread.join();
        }
    }
}

fn spawn_spinner(core: usize, stop: Arc<AtomicBool>) -> std::io::Result<JoinHandle<()>> {
    thread::Builder::new().name(format!("spinner-{core}")).spawn(move || {
        // At normal priority, the spinner would take CPU time from the work that it is meant to help.
        if !set_idle_priority() {
            return;
        }
        // If pinning fails (the core is outside our cpuset), the scheduler places the thread instead.
        let _ = pin_thread_to_core(core);
        while !stop.load(Ordering::Relaxed) {
            std::hint::spin_loop();
        }
    })
}

fn set_idle_priority() -> bool {
    let priority = libc::sched_param { sched_priority: 0 };
    // SAFETY: affects only this thread (0), and `priority` outlives the call.
    unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &raw const priority) == 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_one_thread_per_core_and_stops_all_on_drop() {
        let spinners = Spinners::start();
        assert_eq!(spinners.threads.len(), thread::available_parallelism().unwrap().get());
        let stop = Arc::clone(&spinners.stop);
        drop(spinners);
        // Every thread held a clone of the flag; only ours is left.
        assert_eq!(Arc::strong_count(&stop), 1);
    }
}
