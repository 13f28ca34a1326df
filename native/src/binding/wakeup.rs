//! Lets one thread wake the JavaScript of another, and lets completed file I/O wake the JavaScript of its own thread.
//!
//! A *doorbell* is an eventfd with a flag. A thread creates its own, and sends the id to other threads, which *ring* it when they
//! have work for that thread. `watch_doorbell` makes the owner's event loop run a callback each time (`poll.rs`). Each doorbell
//! comes with a *mailbox*, through which other threads reach this thread's native request handling (`fast_path/`) instead of its
//! JavaScript.

use super::poll::{NativeHandler, Poll, Source};
use super::registry::Registry;
use super::{guarded, guarded_result};
use crate::fast_path::Mailbox;
use crate::io::Doorbell;
use napi::bindgen_prelude::{Either, Env, Function, JsValue};
use napi_derive::napi;
use std::ptr::null_mut;
use std::sync::{Arc, LazyLock};

static ENDPOINTS: LazyLock<Registry<ThreadEndpoint>> = LazyLock::new(Registry::default);

/// The two ways in which other threads can wake a thread.
struct ThreadEndpoint {
    /// Wakes the thread's JavaScript.
    doorbell: Arc<Doorbell>,
    /// Wakes the thread's native fast path.
    mailbox: Arc<Mailbox>,
}

/// The mailbox of the thread whose doorbell has this id.
#[must_use]
pub fn mailbox_of(id: u32) -> Option<Arc<Mailbox>> {
    ENDPOINTS.get(id).map(|endpoint| Arc::clone(&endpoint.mailbox))
}

/// Wakes one thread. Any other thread can open it by id.
#[napi]
pub struct BindingDoorbell {
    id: u32,
    endpoint: Arc<ThreadEndpoint>,
}

impl BindingDoorbell {
    /// The underlying doorbell, for rings whose native end wakes this thread.
    #[must_use]
    pub fn share(&self) -> Arc<Doorbell> {
        Arc::clone(&self.endpoint.doorbell)
    }
}

#[napi]
impl BindingDoorbell {
    #[napi(getter)]
    pub fn id(&self) -> u32 {
        self.id
    }

    #[napi]
    pub fn ring(&self) {
        guarded(|| self.endpoint.doorbell.ring());
    }
}

/// Creates a doorbell, or returns an error message.
#[napi]
pub fn create_doorbell() -> Either<BindingDoorbell, String> {
    guarded_result(|| {
        let (doorbell, mailbox) =
            Doorbell::new().and_then(|doorbell| Ok((doorbell, Mailbox::new()?))).map_err(|error| error.to_string())?;
        let endpoint = Arc::new(ThreadEndpoint { doorbell: Arc::new(doorbell), mailbox: Arc::new(mailbox) });
        Ok(BindingDoorbell { id: ENDPOINTS.add(&endpoint), endpoint })
    })
}

/// Opens another thread's doorbell. Returns `None` once all its holders are gone.
#[napi]
pub fn open_doorbell(id: u32) -> Option<BindingDoorbell> {
    guarded(|| ENDPOINTS.get(id).map(|endpoint| BindingDoorbell { id, endpoint }))
}

/// A callback that runs on the calling thread's event loop once per wake-up, until `close` or the end of the thread.
#[napi]
pub struct BindingWakeup {
    /// Null once closed. The event loop owns it.
    poll: *mut Poll,
}

impl BindingWakeup {
    /// With a handler, that runs on each wake-up, and the callback runs only if it returns true.
    pub(super) fn start(
        env: Env,
        source: Source,
        callback: Function<(), ()>,
        handler: Option<NativeHandler>,
    ) -> Result<Self, String> {
        // SAFETY: the environment and the function belong to the current call.
        Ok(Self { poll: unsafe { Poll::start(env.raw(), source, callback.raw(), handler) }? })
    }
}

#[napi]
impl BindingWakeup {
    #[napi]
    pub fn close(&mut self) {
        guarded(|| {
            if !self.poll.is_null() {
                // SAFETY: the `Poll` is freed only after `close`, or after this thread has run its last JavaScript.
                unsafe { (*self.poll).close() };
                self.poll = null_mut();
            }
        });
    }
}

/// Calls back whenever the doorbell has rung. A doorbell may have only one watcher.
#[napi]
pub fn watch_doorbell(env: Env, doorbell: &BindingDoorbell, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
    guarded_result(|| BindingWakeup::start(env, Source::Doorbell(doorbell.share()), callback, None))
}

/// Resets the eventfd and calls back whenever it is readable. Used for the completion descriptor of an `Io`.
#[napi]
pub fn watch_event(env: Env, descriptor: i32, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
    guarded_result(|| BindingWakeup::start(env, Source::event(descriptor)?, callback, None))
}
