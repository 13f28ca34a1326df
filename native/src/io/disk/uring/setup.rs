//! Creates an io_uring instance, or explains why that is not possible.

use super::ring::{COMPLETION_ENTRIES, QUEUE_ENTRIES};
use io_uring::{IoUring, Probe, opcode};

/// A ring and the kernel features that it supports.
pub(in crate::io) struct RingSetup {
    pub ring: IoUring,
    /// DEFER_TASKRUN is on: completions appear only when we enter the kernel.
    pub is_deferred: bool,
    pub can_set_size: bool,
}

pub(in crate::io) fn create() -> Result<RingSetup, String> {
    let deferred =
        builder().setup_submit_all().setup_single_issuer().setup_defer_taskrun().setup_taskrun_flag().build(QUEUE_ENTRIES);
    match deferred {
        Ok(ring) => probe(ring, true),
        // Kernels before 6.1 do not support these flags.
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => create_plain(),
        Err(error) => Err(explain_error(&error)),
    }
}

pub(super) fn create_plain() -> Result<RingSetup, String> {
    let ring = builder().build(QUEUE_ENTRIES).map_err(|error| explain_error(&error))?;
    probe(ring, false)
}

fn builder() -> io_uring::Builder {
    let mut builder = IoUring::builder();
    builder.dontfork().setup_cqsize(COMPLETION_ENTRIES);
    builder
}

fn explain_error(error: &std::io::Error) -> String {
    let why = match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES) => {
            "forbidden by seccomp (the default in containers) or by the sysctl kernel.io_uring_disabled"
        }
        Some(libc::ENOSYS) => "not supported by this kernel, or blocked by seccomp",
        Some(libc::ENOMEM) => "not enough lockable memory; raise RLIMIT_MEMLOCK (ulimit -l)",
        _ => "refused",
    };
    format!("io_uring_setup: {error}: {why}")
}

fn probe(ring: IoUring, is_deferred: bool) -> Result<RingSetup, String> {
    let mut probe = Probe::new();
    ring.submitter().register_probe(&mut probe).map_err(|error| format!("IORING_REGISTER_PROBE: {error}"))?;
    let needed = [
        ("READ", opcode::Read::CODE),
        ("WRITE", opcode::Write::CODE),
        ("WRITEV", opcode::Writev::CODE),
        ("FSYNC", opcode::Fsync::CODE),
        ("SYNC_FILE_RANGE", opcode::SyncFileRange::CODE),
        ("FALLOCATE", opcode::Fallocate::CODE),
        ("OPENAT", opcode::OpenAt::CODE),
        ("CLOSE", opcode::Close::CODE),
        ("RENAMEAT", opcode::RenameAt::CODE),
        ("UNLINKAT", opcode::UnlinkAt::CODE),
        ("MKDIRAT", opcode::MkDirAt::CODE),
    ];
    match needed.iter().find(|(_, code)| !probe.is_supported(*code)) {
        Some((name, _)) => Err(format!("this kernel's io_uring does not support {name} (Linux 5.15 or later does)")),
        None if !ring.params().is_feature_nodrop() => Err("this kernel's io_uring may drop completions".to_owned()),
        None => Ok(RingSetup { can_set_size: probe.is_supported(opcode::Ftruncate::CODE), ring, is_deferred }),
    }
}
