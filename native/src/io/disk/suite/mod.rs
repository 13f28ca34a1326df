//! Contract tests that run against every `Io` implementation. Behaviour specific to one implementation is tested next to it.

mod direct_writes;
mod equivalence;
mod files;
mod fixture;
mod flight;
mod names;
mod read_ahead;
mod restricted;
pub mod run_again;
mod wakeup;

pub use fixture::{Fixture, finish, patterned};

/// Generates one test per implementation for each listed function.
macro_rules! over_all {
    ($($test:ident),* $(,)?) => {
        mod uring { $(#[test] fn $test() { super::$test(&super::Fixture::uring()); })* }
        mod old_uring { $(#[test] fn $test() { super::$test(&super::Fixture::old_uring()); })* }
        mod fallback { $(#[test] fn $test() { super::$test(&super::Fixture::fallback()); })* }
        mod sim { $(#[test] fn $test() { (0..5).for_each(|seed| super::$test(&super::Fixture::sim(seed))); })* }
    };
}

/// Like `over_all`, but skips the simulator, for tests that need a real descriptor.
macro_rules! over_real {
    ($($test:ident),* $(,)?) => {
        mod uring { $(#[test] fn $test() { super::$test(&super::Fixture::uring()); })* }
        mod old_uring { $(#[test] fn $test() { super::$test(&super::Fixture::old_uring()); })* }
        mod fallback { $(#[test] fn $test() { super::$test(&super::Fixture::fallback()); })* }
    };
}

use {over_all, over_real};
