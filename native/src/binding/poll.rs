//! A libuv poll handle on the calling thread's event loop, so that an eventfd wakes JavaScript without a helper thread.
//!
//! ```text
//!  start ──► polling ──close()──────────────► closing ──next loop iteration──► closed: references dropped, memory freed
//!               └────the environment ends────────┘
//! ```
//!
//! libuv owns the handle's memory until its close callback runs, which takes another loop iteration, and an environment that
//! ends with an open handle aborts the process. The cleanup hook is therefore asynchronous: Node keeps running the loop
//! until the hook is removed.

use super::guarded;
#[cfg(feature = "simulation")]
use super::simulation::uv::{uv_close, uv_handle_get_data, uv_handle_set_data, uv_handle_size, uv_poll_init, uv_poll_start};
use crate::io::{Doorbell, EventFd};
use napi::sys;
use std::ffi::{c_int, c_void};
use std::os::fd::AsRawFd;
use std::ptr::{null, null_mut};
use std::sync::Arc;

// The libuv functions used here. Node exports them, and their ABI is stable within a major version.
#[cfg(not(feature = "simulation"))]
unsafe extern "C" {
    fn uv_handle_size(kind: c_int) -> usize;
    fn uv_handle_set_data(handle: *mut c_void, data: *mut c_void);
    fn uv_handle_get_data(handle: *const c_void) -> *mut c_void;
    fn uv_poll_init(event_loop: *mut sys::uv_loop_s, handle: *mut c_void, fd: c_int) -> c_int;
    fn uv_poll_start(handle: *mut c_void, events: c_int, callback: PollCallback) -> c_int;
    fn uv_close(handle: *mut c_void, callback: CloseCallback);
}

pub(super) type PollCallback = unsafe extern "C" fn(handle: *mut c_void, status: c_int, events: c_int);
pub(super) type CloseCallback = unsafe extern "C" fn(handle: *mut c_void);

const UV_POLL: c_int = 8;
const UV_READABLE: c_int = 1;

/// The descriptor being polled. It is reset before JavaScript runs, so that anything arriving during the tick causes another
/// wake-up.
pub enum Source {
    Doorbell(Arc<Doorbell>),
    /// An eventfd or a timer. It is a duplicate, so the owner of the original may close that first.
    Event(EventFd),
    /// A duplicated epoll descriptor. It stays readable until the handler has polled it, and needs no reset.
    Epoll(EventFd),
}

/// Native work to run on a wake-up. Returns false if nothing is left for JavaScript to do.
pub type NativeHandler = Box<dyn Fn() -> bool>;

impl Source {
    pub fn event(descriptor: c_int) -> Result<Self, String> {
        EventFd::duplicate(descriptor).map(Self::Event).map_err(|error| error.to_string())
    }

    pub fn epoll(descriptor: c_int) -> Result<Self, String> {
        EventFd::duplicate(descriptor).map(Self::Epoll).map_err(|error| error.to_string())
    }

    fn fd(&self) -> c_int {
        match self {
            Self::Doorbell(doorbell) => doorbell.event().as_raw_fd(),
            Self::Event(event) | Self::Epoll(event) => event.as_raw_fd(),
        }
    }

    /// Returns true if the source had been signalled.
    fn reset(&self) -> bool {
        match self {
            Self::Doorbell(doorbell) => doorbell.acknowledge(),
            Self::Event(event) => event.drain(),
            Self::Epoll(_) => true,
        }
    }
}

/// Runs on its environment's thread. The event loop owns it from `start` until the close callback.
pub struct Poll {
    /// Storage for libuv's poll handle. Its first field points back to this `Poll`.
    handle: Box<[u64]>,
    env: sys::napi_env,
    callback: sys::napi_ref,
    cleanup: sys::napi_async_cleanup_hook_handle,
    source: Source,
    handler: Option<NativeHandler>,
    is_closing: bool,
}

impl Poll {
    /// Calls `callback` on each wake-up that needs JavaScript, until `close` or the end of the environment. Keeps the event
    /// loop alive meanwhile.
    ///
    /// # Safety
    /// `env` must be the calling thread's environment, and `callback` a function in it.
    pub unsafe fn start(
        env: sys::napi_env,
        source: Source,
        callback: sys::napi_value,
        handler: Option<NativeHandler>,
    ) -> Result<*mut Self, &'static str> {
        // SAFETY: no argument is a pointer.
        let words = unsafe { uv_handle_size(UV_POLL) }.div_ceil(8);
        // SAFETY: guaranteed by the caller.
        let (callback, cleanup) = (unsafe { reference(env, callback) }?, null_mut());
        let handle = vec![0u64; words].into_boxed_slice();
        let poll = Box::into_raw(Box::new(Self { handle, env, callback, cleanup, source, handler, is_closing: false }));
        // SAFETY: `poll` was just allocated, and every failing step of `register` frees it.
        unsafe { (*poll).register(poll) }.map(|()| poll)
    }

    unsafe fn register(&mut self, own: *mut Self) -> Result<(), &'static str> {
        let mut event_loop = null_mut();
        let handle = self.handle();
        // SAFETY: the handle has the size libuv requires and never moves, and the loop belongs to this thread.
        unsafe {
            if sys::napi_get_uv_event_loop(self.env, &raw mut event_loop) != sys::Status::napi_ok
                || uv_poll_init(event_loop, handle, self.source.fd()) != 0
            {
                Self::free(own);
                return Err("failed to register the descriptor with the event loop");
            }
            uv_handle_set_data(handle, own.cast());
            if uv_poll_start(handle, UV_READABLE, poll_on_readable) != 0 || !self.add_cleanup(own) {
                (*own).close();
                return Err("failed to start polling on the event loop");
            }
        }
        Ok(())
    }

    unsafe fn add_cleanup(&mut self, own: *mut Self) -> bool {
        // SAFETY: `own` lives until the close callback, which removes the hook.
        let status = unsafe {
            sys::napi_add_async_cleanup_hook(self.env, Some(poll_on_environment_end), own.cast(), &raw mut self.cleanup)
        };
        status == sys::Status::napi_ok
    }

    fn handle(&mut self) -> *mut c_void {
        self.handle.as_mut_ptr().cast()
    }

    /// Stops polling immediately. The memory is freed in a later loop iteration, and repeated calls until then do nothing.
    pub fn close(&mut self) {
        if !self.is_closing {
            self.is_closing = true;
            // SAFETY: the handle is initialised and is closed only once.
            unsafe { uv_close(self.handle(), poll_on_closed) };
        }
    }

    /// Handles one wake-up.
    fn wake(&self) {
        let was_signalled = self.source.reset();
        if !self.handler.as_ref().map_or(was_signalled, |handler| handler()) {
            return;
        }
        // SAFETY: this runs on the environment's thread while no JavaScript is running, and all values live in the handle
        // scope opened here.
        unsafe {
            let mut scope = null_mut();
            if sys::napi_open_handle_scope(self.env, &raw mut scope) == sys::Status::napi_ok {
                self.call();
                sys::napi_close_handle_scope(self.env, scope);
            }
        }
    }

    unsafe fn call(&self) {
        let (mut callback, mut receiver, mut result) = (null_mut(), null_mut(), null_mut());
        // SAFETY: a handle scope is open. A terminating worker fails these calls, and then there is no callback left to notify.
        unsafe {
            if sys::napi_get_reference_value(self.env, self.callback, &raw mut callback) != sys::Status::napi_ok
                || sys::napi_get_global(self.env, &raw mut receiver) != sys::Status::napi_ok
            {
                return;
            }
            let status = sys::napi_make_callback(self.env, null_mut(), receiver, callback, 0, null(), &raw mut result);
            if status == sys::Status::napi_pending_exception {
                self.rethrow();
            }
        }
    }

    /// Reports an exception thrown by the callback as an ordinary uncaught exception.
    unsafe fn rethrow(&self) {
        let mut exception = null_mut();
        // SAFETY: as in `call`.
        unsafe {
            if sys::napi_get_and_clear_last_exception(self.env, &raw mut exception) == sys::Status::napi_ok {
                sys::napi_fatal_exception(self.env, exception);
            }
        }
    }

    unsafe fn free(own: *mut Self) {
        // SAFETY: `own` was allocated by `start`, and libuv no longer refers to the handle.
        let poll = unsafe { Box::from_raw(own) };
        // SAFETY: the environment outlives its cleanup hooks, which is why the hook is removed last.
        unsafe {
            sys::napi_delete_reference(poll.env, poll.callback);
            if !poll.cleanup.is_null() {
                sys::napi_remove_async_cleanup_hook(poll.cleanup);
            }
        }
    }
}

/// # Safety
/// `env` and `value` must belong to the current call.
unsafe fn reference(env: sys::napi_env, value: sys::napi_value) -> Result<sys::napi_ref, &'static str> {
    let mut reference = null_mut();
    // SAFETY: guaranteed by the caller.
    let status = unsafe { sys::napi_create_reference(env, value, 1, &raw mut reference) };
    if status == sys::Status::napi_ok { Ok(reference) } else { Err("failed to create a reference to the callback") }
}

unsafe extern "C" fn poll_on_readable(handle: *mut c_void, _status: c_int, _events: c_int) {
    // SAFETY: the data pointer was set in `register` and is freed only in `poll_on_closed`, which never runs during this
    // callback.
    guarded(|| unsafe { (*uv_handle_get_data(handle).cast::<Poll>()).wake() });
}

unsafe extern "C" fn poll_on_closed(handle: *mut c_void) {
    // SAFETY: libuv is done with the handle.
    guarded(|| unsafe { Poll::free(uv_handle_get_data(handle).cast()) });
}

unsafe extern "C" fn poll_on_environment_end(_hook: sys::napi_async_cleanup_hook_handle, own: *mut c_void) {
    // SAFETY: the hook is removed before the Poll is freed.
    guarded(|| unsafe { (*own.cast::<Poll>()).close() });
}
