use crate::io::{Completion, DirEntry, Io, IoResult, Op, SharedFile, Token};
use std::os::fd::RawFd;
use std::path::Path;

/// Lets a wrapper such as the tracer wrap an `Io` that was chosen at run time.
impl<T: Io + ?Sized> Io for Box<T> {
    fn submit(&mut self, token: Token, op: Op) {
        (**self).submit(token, op);
    }

    fn flush(&mut self) {
        (**self).flush();
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        (**self).flush_and_take(completions);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        (**self).poll(completions);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        (**self).wait(completions);
    }

    fn forbid_inline_writes(&mut self) {
        (**self).forbid_inline_writes();
    }

    fn open_shared(&mut self, path: &Path) -> Option<SharedFile> {
        (**self).open_shared(path)
    }

    fn in_flight(&self) -> usize {
        (**self).in_flight()
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        (**self).wakeup_fd()
    }

    fn name(&self) -> &'static str {
        (**self).name()
    }

    fn system_calls(&self) -> u64 {
        (**self).system_calls()
    }

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        (**self).list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        (**self).file_size(path)
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        (**self).lock(path)
    }
}
