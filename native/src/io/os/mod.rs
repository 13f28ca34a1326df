//! Small wrappers around operating system services: timers, event descriptors, CPU affinity and memory settings.

pub(super) mod affinity;
pub(super) mod allocator;
pub(super) mod descriptors;
pub(super) mod doorbell;
pub(super) mod exit;
pub(super) mod large_pages;
pub(super) mod prefetch;
pub(super) mod supervisor;
pub(super) mod timer;
pub(super) mod workers;
