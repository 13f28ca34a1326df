//! Tests whether this machine allows io_uring, and which of its optional setup flags the kernel has. `millrace doctor` reports
//! the result.

use crate::io::IoResult;
use io_uring::IoUring;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UringProbe {
    /// IORING_SETUP_SINGLE_ISSUER, kernel 6.0.
    pub has_single_issuer: bool,
    /// IORING_SETUP_DEFER_TASKRUN, kernel 6.1.
    pub has_defer_taskrun: bool,
}

const ENTRIES: u32 = 8;

/// Probes io_uring by creating rings. The error is the kernel's: EPERM from sysctl or seccomp, ENOSYS from seccomp or an old
/// kernel.
pub fn probe_uring() -> IoResult<UringProbe> {
    let builder = <IoUring>::builder;
    builder().build(ENTRIES)?;
    let has_single_issuer = builder().setup_single_issuer().build(ENTRIES).is_ok();
    let has_defer_taskrun = builder().setup_single_issuer().setup_defer_taskrun().build(ENTRIES).is_ok();
    Ok(UringProbe { has_single_issuer, has_defer_taskrun })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_features_are_consistent() {
        match probe_uring() {
            Ok(probe) => assert!(probe.has_single_issuer || !probe.has_defer_taskrun, "{probe:?}"),
            // A container may forbid io_uring, which the kernel reports with one of these two errors.
            Err(error) => assert!(error.0 == libc::EPERM || error.0 == libc::ENOSYS, "{error:?}"),
        }
    }
}
