//! Threads that make system calls which block: all of the fallback's, and io_uring's writes that are synced
//! (docs/decisions/0028-commits-have-threads.md) or go around the page cache, and its examinations.

mod call;
mod pool;
mod stages;

pub(super) use call::{Call, On};
pub(super) use pool::{Finished, Job, Pool};
pub(super) use stages::STAGES_COUNT;
