//! Creates an `Io`, the interface through which a thread does file operations. Threads that serve clients use io_uring, or a pool
//! of threads that make blocking calls (the *fallback*) where the machine forbids io_uring. Threads that may block, such as those
//! for compaction and key indexes, use `BackgroundIo`.

use crate::io::{BackgroundIo, FallbackIo, Io, UringIo};
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoChoice {
    /// io_uring where the machine allows it, else the fallback.
    Auto,
    Uring,
    Fallback,
}

/// An Io for the calling thread.
pub struct OpenedIo {
    pub io: Box<dyn Io>,
    /// Why the fallback was chosen, if the machine forbids io_uring. Logged at startup.
    pub why_not_uring: Option<String>,
}

/// Opens an `Io`. Returns an error message if io_uring was required but is unavailable, or if the fallback cannot create its
/// eventfd.
pub fn open_io(choice: IoChoice) -> Result<OpenedIo, String> {
    match choice {
        IoChoice::Uring => Ok(OpenedIo { io: uring()?, why_not_uring: None }),
        IoChoice::Fallback => Ok(OpenedIo { io: fallback()?, why_not_uring: None }),
        IoChoice::Auto => match uring() {
            Ok(io) => Ok(OpenedIo { io, why_not_uring: None }),
            Err(why) => Ok(OpenedIo { io: fallback()?, why_not_uring: Some(why) }),
        },
    }
}

/// Opens an `Io` for bulk work on a thread of its own.
#[must_use]
pub fn open_background_io() -> impl Io {
    BackgroundIo::default()
}

/// Opens an `Io` for small, scattered reads on a thread of its own.
#[must_use]
pub fn open_lookup_io() -> impl Io {
    BackgroundIo::for_lookups()
}

#[must_use]
pub fn is_directory(path: &Path) -> bool {
    path.is_dir()
}

fn uring() -> Result<Box<dyn Io>, String> {
    Ok(Box::new(UringIo::new()?))
}

fn fallback() -> Result<Box<dyn Io>, String> {
    match FallbackIo::new() {
        Ok(io) => Ok(Box::new(io)),
        Err(error) => Err(format!("cannot create an eventfd for the fallback I/O: {error}")),
    }
}
