//! Worker threads for blocking system calls. They run all operations of the fallback `Io`. For the io_uring `Io` they run
//! synced writes (decision 0037), direct writes and read-aheads.

mod bounce_buffers;
mod call;
mod pool;

pub(in crate::io) use bounce_buffers::BOUNCE_BUFFER_COUNT;
pub(in crate::io) use call::{Call, FileTarget};
pub use pool::IoThreads;
pub(in crate::io) use pool::{Finished, Job, Pool};
