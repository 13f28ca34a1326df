//! Test harnesses that drive the shipped code. They are compiled for `cargo test` and with the `testing` feature, never into
//! the addon.

pub mod catalog;
pub mod cleaner;
#[cfg(test)]
mod cluster;
pub mod compacted;
pub mod crash_images;
mod defaults;
pub mod fuzz;
pub mod sim;
pub mod transactions;
