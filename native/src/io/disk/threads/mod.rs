//! Worker threads for blocking calls. They run all operations of the fallback `Io`. For the io_uring `Io` they run small durable
//! writes (decision 0037), the copies of direct writes, and read-aheads.

mod call;
mod pool;

pub(in crate::io) use call::{Call, FileTarget};
pub use pool::IoThreads;
pub(in crate::io) use pool::{Finished, Job, Pool};
