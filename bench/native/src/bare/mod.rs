//! The baselines for the store: loops that make only the system calls needed for the same bytes.

pub mod journaled;
pub mod open_loop;
pub mod page_cache;
pub mod ring;
pub mod sending;
