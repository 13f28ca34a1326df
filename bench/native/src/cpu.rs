//! Measures CPU time: that of this process, including its I/O workers, and that of the kernel threads that work for it
//! (writeback, the filesystem journal, reclaim).

use crate::system;
use std::collections::HashMap;
use std::fs;
use std::time::{Duration, Instant};

/// Resource counters at one instant, to be compared with a later one.
pub struct UsageSnapshot {
    at: Instant,
    user: Duration,
    system: Duration,
    kernel_threads: HashMap<u32, Duration>,
    written: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub wall: f64,
    pub user: f64,
    pub system: f64,
    /// CPU time of the kernel's storage threads. It is machine-wide, so it includes the writeback of other processes.
    pub kernel_threads: f64,
    /// Bytes that the process sent to the block layer, as counted by the kernel.
    pub written: u64,
}

impl Usage {
    #[must_use]
    pub fn process(&self) -> f64 {
        self.user + self.system
    }

    #[must_use]
    pub fn cpu(&self) -> f64 {
        self.process() + self.kernel_threads
    }
}

impl UsageSnapshot {
    #[must_use]
    pub fn now() -> Self {
        let kernel_threads = kernel_threads();
        let (user, system) = system::process_times();
        Self { at: Instant::now(), user, system, kernel_threads, written: written_size() }
    }

    #[must_use]
    pub fn usage_since(&self) -> Usage {
        let wall = self.at.elapsed();
        let end = Self::now();
        let growth =
            |(id, time): (&u32, &Duration)| time.saturating_sub(self.kernel_threads.get(id).copied().unwrap_or_default());
        Usage {
            wall: wall.as_secs_f64(),
            user: (end.user - self.user).as_secs_f64(),
            system: (end.system - self.system).as_secs_f64(),
            kernel_threads: end.kernel_threads.iter().map(growth).sum::<Duration>().as_secs_f64(),
            written: end.written - self.written,
        }
    }
}

/// Name prefixes of the kernel threads that do storage work. Other threads (DAMON, RCU) would only add noise.
const STORAGE_THREAD_NAMES: [&str; 4] = ["(kworker/", "(jbd2/", "(kswapd", "(ksoftirqd/"];

fn kernel_threads() -> HashMap<u32, Duration> {
    let Ok(entries) = fs::read_dir("/proc") else { return HashMap::new() };
    let ids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    ids.filter(|id| is_storage_thread(*id))
        .filter_map(|id| Some((id, run_time(format!("/proc/{id}/schedstat").as_ref())?)))
        .collect()
}

fn is_storage_thread(id: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    STORAGE_THREAD_NAMES.iter().any(|name| stat.split_once(' ').is_some_and(|(_, rest)| rest.starts_with(name)))
}

fn run_time(schedstat: &std::path::Path) -> Option<Duration> {
    let text = fs::read_to_string(schedstat).ok()?;
    text.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}

fn written_size() -> u64 {
    let text = fs::read_to_string("/proc/self/io").unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    line.and_then(|value| value.parse().ok()).unwrap_or(0)
}

/// Returns the one-minute load average, which shows what else was running.
#[must_use]
pub fn load() -> f64 {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().and_then(|value| value.parse().ok()).unwrap_or(0.0)
}
