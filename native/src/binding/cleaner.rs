//! Runs log compaction for one partition on the calling thread, which belongs to the cleaner's pool (ts/broker/cleaner).
//!
//! The thread that owns the partition first makes a *plan*, which lists the segments to compact, and passes on its id
//! (`cleaning.rs`). A *pass* reads those segments and writes new ones without the replaced records. It leaves its result under
//! the plan's id. The owning thread then does the *swap*, which puts the new segments in place of the old ones.
//!
//! All passes of the process share one limit on the bytes that they read and write per second.

use super::cleaning::{cancellation_of, plan_of, set_result};
use super::event_abi::exact;
use super::guarded;
use crate::compaction::{CleanError, CleanOptions, CleanStats, CleanerThrottle, clean};
use crate::io::disk::task::block_on;
use crate::io::{IoError, ProgressHandle, lock, open_background_io};
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

const CHUNK_SIZE: usize = 1 << 20;
/// A throttled pass checks for cancellation this often.
const SLEEP_MAX: Duration = Duration::from_millis(20);

static START: LazyLock<Instant> = LazyLock::new(Instant::now);
static THROTTLE: LazyLock<Mutex<CleanerThrottle>> = LazyLock::new(Mutex::default);

#[napi(object, js_name = "PassLimits")]
pub struct BindingPassLimits {
    /// Memory for this pass's key map.
    pub map_size_max: f64,
    /// Disk space for this pass's new files.
    pub output_size_max: f64,
}

#[napi(string_enum = "kebab-case")]
pub enum PassOutcome {
    Complete,
    /// The key map filled up or the disk space ran short, so the pass cleaned only part of its plan.
    Partial,
    /// The pass was cancelled, or its files were deleted under it.
    Abandoned,
    Failed,
}

#[napi(object, js_name = "PassReport")]
pub struct BindingPassReport {
    pub outcome: PassOutcome,
    /// Why the pass failed.
    pub problem: Option<String>,
    pub read_size: f64,
    pub written_size: f64,
    /// Total size of the segments that the written ones replace.
    pub replaced_size: f64,
    pub removed_records: f64,
    pub keys_count: f64,
    pub is_map_full: bool,
}

/// Cleans a plan and leaves the result for its swap. Blocks until then. `hash_key` must be 16 random bytes.
#[napi]
pub fn run_cleaning(plan_id: u32, limits: BindingPassLimits, hash_key: Uint8Array) -> BindingPassReport {
    guarded(|| {
        let (Some(plan), Some(cancellation)) = (plan_of(plan_id), cancellation_of(plan_id)) else {
            return report(PassOutcome::Abandoned, None, CleanStats::default());
        };
        let options = CleanOptions {
            map_size_max: limits.map_size_max as usize,
            hash_key: hash_key[..].try_into().expect("a hash key has 16 bytes"),
            chunk_size: CHUNK_SIZE,
            output_size_max: limits.output_size_max as u64,
        };
        let end = plan.end;
        let cleaned = block_on(&mut open_background_io(), |files| async move {
            clean(&files, &plan, &options, &mut |size| proceed(size, &cancellation)).await
        });
        match cleaned {
            Ok(cleaned) => {
                let outcome = if cleaned.result.cleaned_to < end { PassOutcome::Partial } else { PassOutcome::Complete };
                set_result(plan_id, cleaned.result);
                report(outcome, None, cleaned.stats)
            }
            Err(CleanError::Cancelled | CleanError::Io(IoError::NOT_FOUND)) => {
                report(PassOutcome::Abandoned, None, CleanStats::default())
            }
            Err(error) => report(PassOutcome::Failed, Some(error.to_string()), CleanStats::default()),
        }
    })
}

/// Makes the plan's pass stop after its current batch, or not start. Any thread may call this.
#[napi]
pub fn cancel_cleaning(plan_id: u32) {
    guarded(|| cancellation_of(plan_id).iter().for_each(ProgressHandle::cancel));
}

/// Limits the bytes that all passes together read and write per second, including the running ones. Null means no limit.
#[napi]
pub fn set_cleaner_io_rate(bytes_per_second: Option<f64>) {
    guarded(|| lock(&THROTTLE).set_rate(bytes_per_second));
}

/// Waits until `size` bytes are paid for, or the rate changes. Returns false if the pass is cancelled.
fn proceed(size: u64, cancellation: &ProgressHandle) -> bool {
    if size > 0 {
        let (rate, now) = (lock(&THROTTLE).rate(), START.elapsed());
        let until = now + lock(&THROTTLE).charge(size, now);
        while START.elapsed() < until && !cancellation.is_cancelled() && lock(&THROTTLE).rate() == rate {
            std::thread::sleep(until.saturating_sub(START.elapsed()).min(SLEEP_MAX));
        }
    }
    !cancellation.is_cancelled()
}

fn report(outcome: PassOutcome, problem: Option<String>, stats: CleanStats) -> BindingPassReport {
    BindingPassReport {
        outcome,
        problem,
        read_size: exact(stats.read_size),
        written_size: exact(stats.written_size),
        replaced_size: exact(stats.replaced_size),
        removed_records: exact(stats.removed_records),
        keys_count: exact(stats.keys_count),
        is_map_full: stats.is_map_full,
    }
}
