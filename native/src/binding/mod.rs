//! The N-API binding, and the only code that uses the `napi` crate. Every exported type is named `Binding*`. Errors are
//! returned as values and never thrown.
//!
//! ts/native/generated/addon.d.ts is generated from these signatures and comments: run `npm run generate` after changing them.
#![allow(unsafe_code)]

pub mod borrowed_array;
pub mod cleaner;
pub mod cleaning;
mod clocks;
pub mod codec;
pub mod connection_limiter;
pub mod consensus;
pub mod cursors;
pub mod data_directory;
pub mod doctor;
pub mod event_abi;
pub mod failure;
pub mod fast_path;
pub mod fast_path_reads;
pub mod forwarding;
pub mod handover;
pub mod history;
pub mod inspection;
pub mod key_index;
pub mod keys;
pub mod net;
pub mod net_abi;
mod partition;
mod poll;
pub mod process;
mod read_abi;
mod registry;
pub mod repair;
pub mod replica;
pub mod replication;
pub mod ring;
pub mod shared_memory;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod store;
mod store_counters;
pub mod tables;
mod tiering;
pub mod tls;
pub mod tls_session;
pub mod transactions;
pub mod tuning;
mod typed_array;
mod usage;
pub mod wakeup;
pub mod websocket;

use crate::io::exit_immediately;
use napi::bindgen_prelude::Either;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// See ts/model/exit-codes.ts.
const INVARIANT_BROKEN_EXIT_CODE: i32 = 13;

/// Wraps every exported function and exits the process on a panic. A panic is a bug: it must not unwind into Node, which
/// would abort without a reason, and must not leave half-updated state that keeps serving. The panic hook has already
/// printed the reason.
pub(crate) fn guarded<T>(work: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| exit_immediately(INVARIANT_BROKEN_EXIT_CODE))
}

/// Like `guarded`, for work that can fail. JavaScript receives the value or the error.
fn guarded_result<T, E>(work: impl FnOnce() -> Result<T, E>) -> Either<T, E> {
    guarded(|| work().map_or_else(Either::B, Either::A))
}

/// Like `guarded_result`, for work without a value. JavaScript receives the error or null.
fn guarded_failure<E>(work: impl FnOnce() -> Result<(), E>) -> Option<E> {
    guarded(|| work().err())
}
