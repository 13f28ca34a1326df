//! Exports the hardware probes and micro-benchmarks behind `millrace doctor` and `millrace tune`.

use super::guarded;
use crate::io::probe::{
    DiskBenchmark, DiskMeasurement, DiskWorkload, Spinners, hold_space, measure_disk, probe_directory, probe_uring, quantiles,
    space,
};
use crate::io::socket::{SocketsChoice, open_sockets};
use crate::io::{BLOCK_SIZE, IoChoice, open_io};
use napi_derive::napi;
use std::path::Path;
use std::time::Duration;

/// Result of probing io_uring. The other fields are valid only if `error` is empty.
#[derive(Default)]
#[napi(object)]
pub struct BindingUring {
    pub error: String,
    pub has_single_issuer: bool,
    pub has_defer_taskrun: bool,
}

/// Result of probing the socket backend. `fallback_reason` is empty if the preferred backend is available.
#[derive(Default)]
#[napi(object)]
pub struct BindingSockets {
    pub error: String,
    pub kind: String,
    pub fallback_reason: String,
}

#[derive(Default)]
#[napi(object)]
pub struct BindingDirectory {
    pub error: String,
    pub free_size: f64,
    pub total_size: f64,
    pub direct_error: String,
    /// 0 if the kernel or the filesystem does not report it.
    pub direct_memory_alignment: u32,
    pub direct_position_alignment: u32,
    /// Whether the kernel reports which pages are in the page cache.
    pub has_cachestat: bool,
}

#[napi(object)]
pub struct BindingDiskWorkload {
    #[napi(ts_type = "'uring' | 'fallback'")]
    pub io: String,
    /// The workload to measure:
    ///
    /// - "synced": synced journal writes.
    /// - "direct": segment writes with direct I/O.
    /// - "direct-append": direct appends to a segment, bypassing the journal.
    /// - "preallocate": preallocation of segment space.
    #[napi(ts_type = "'synced' | 'direct' | 'direct-append' | 'preallocate' ")]
    pub method: String,
    /// Whether to keep every core busy meanwhile, so that no wake-up from an idle state is measured.
    pub are_cores_awake: bool,
    pub size: u32,
    /// Number of operations in flight at once.
    pub depth: u32,
    pub budget_ms: u32,
    pub count_max: u32,
}

#[derive(Default)]
#[napi(object)]
pub struct BindingDiskTimings {
    pub error: String,
    pub p50_us: f64,
    pub p99_us: f64,
    pub count: u32,
    pub elapsed_ms: f64,
}

/// Space on the filesystem that holds a path. The sizes are valid only if `error` is empty.
#[derive(Default)]
#[napi(object)]
pub struct BindingSpace {
    pub error: String,
    /// Bytes available to an unprivileged process.
    pub free_size: f64,
    pub total_size: f64,
}

/// Returns free and total space. Costs one system call, so a node can poll it.
#[napi]
pub fn disk_space(path: String) -> BindingSpace {
    guarded(|| match space(Path::new(&path)) {
        Ok((free_size, total_size)) => {
            BindingSpace { free_size: free_size as f64, total_size: total_size as f64, ..BindingSpace::default() }
        }
        Err(error) => BindingSpace { error: error.to_string(), ..BindingSpace::default() },
    })
}

/// Creates an empty file that holds `size` bytes of disk space. Returns false if it cannot.
#[napi]
pub fn hold_disk_space(path: String, size: i64) -> bool {
    guarded(|| hold_space(Path::new(&path), size).is_ok())
}

#[napi(js_name = "probeUring")]
pub fn binding_probe_uring() -> BindingUring {
    // The kernel probe does not show whether all required operations are supported, so also open a real io_uring backend.
    let probed = || {
        let probe = probe_uring().map_err(|error| error.to_string())?;
        open_io(IoChoice::Uring).map(|_| probe)
    };
    guarded(|| match probed() {
        Ok(probe) => BindingUring {
            error: String::new(),
            has_single_issuer: probe.has_single_issuer,
            has_defer_taskrun: probe.has_defer_taskrun,
        },
        Err(error) => BindingUring { error, ..Default::default() },
    })
}

/// Opens the socket backend that the Kafka listener would use.
#[napi(js_name = "probeSockets")]
pub fn binding_probe_sockets() -> BindingSockets {
    guarded(|| match open_sockets(SocketsChoice::Auto) {
        Ok(opened) => BindingSockets {
            error: String::new(),
            kind: opened.sockets.name().to_owned(),
            fallback_reason: opened.fallback_reason.unwrap_or_default(),
        },
        Err(error) => BindingSockets { error, ..Default::default() },
    })
}

#[napi(js_name = "probeDirectory")]
pub fn binding_probe_directory(path: String) -> BindingDirectory {
    guarded(|| match probe_directory(Path::new(&path)) {
        Ok(probe) => {
            let alignment = probe.direct_alignment;
            BindingDirectory {
                error: String::new(),
                free_size: probe.free_size as f64,
                total_size: probe.total_size as f64,
                direct_error: probe.direct.err().map(|error| error.to_string()).unwrap_or_default(),
                direct_memory_alignment: alignment.map_or(0, |alignment| alignment.memory),
                direct_position_alignment: alignment.map_or(0, |alignment| alignment.position),
                has_cachestat: probe.reports_residency,
            }
        }
        Err(error) => BindingDirectory { error: error.to_string(), ..Default::default() },
    })
}

/// Blocks for at most the time budget, or for one write if that takes longer.
#[napi(js_name = "measureDisk")]
pub fn binding_measure_disk(path: String, workload: BindingDiskWorkload) -> BindingDiskTimings {
    guarded(|| match measure(Path::new(&path), &workload) {
        Ok(DiskMeasurement { mut samples, elapsed }) => {
            let (p50, p99) = quantiles(&mut samples);
            BindingDiskTimings {
                error: String::new(),
                p50_us: microseconds(p50),
                p99_us: microseconds(p99),
                count: samples.len() as u32,
                elapsed_ms: microseconds(elapsed) / 1000.0,
            }
        }
        Err(error) => BindingDiskTimings { error, ..Default::default() },
    })
}

fn measure(directory: &Path, workload: &BindingDiskWorkload) -> Result<DiskMeasurement, String> {
    let choice = match workload.io.as_str() {
        "uring" => IoChoice::Uring,
        "fallback" => IoChoice::Fallback,
        other => return Err(format!("unknown I/O backend {other}")),
    };
    let work = match workload.method.as_str() {
        "synced" => DiskWorkload::Synced,
        "direct-append" => DiskWorkload::DirectAppend,
        "preallocate" => DiskWorkload::Preallocate,
        "direct" => DiskWorkload::SequentialWrite,
        other => return Err(format!("unknown disk workload {other}")),
    };
    let mut opened = open_io(choice)?;
    let _spinners = workload.are_cores_awake.then(Spinners::start);
    let params = DiskBenchmark {
        work,
        size: (workload.size as usize).next_multiple_of(BLOCK_SIZE).max(BLOCK_SIZE),
        depth: workload.depth.max(1) as usize,
        budget: Duration::from_millis(workload.budget_ms.into()),
        count_max: workload.count_max.max(1) as usize,
    };
    measure_disk(opened.io.as_mut(), directory, &params).map_err(|error| error.to_string())
}

fn microseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}
