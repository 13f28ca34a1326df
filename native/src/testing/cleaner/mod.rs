//! Runs the cleaner without a store, on logs that a script of bytes describes, and checks every pass against a plain model.
//! The property tests and the fuzz target share it.

mod log;
mod model;
mod script;

pub use log::{Row, StoredBatch, TestLog, decode};
pub use model::{check_pass, table_of};
pub use script::run_script;
