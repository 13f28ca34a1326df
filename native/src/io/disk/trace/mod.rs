//! Records an `Io`'s operations as they happen, for a checker that rebuilds every disk image that a crash could have left
//! (durability.md rule 25). `format` describes the file and its ordering guarantees.

pub(in crate::io) mod format;
#[cfg(test)]
mod tests;
mod writer;

pub use writer::Trace;

use crate::io::{Completion, DirEntry, Io, IoResult, Op, Token};
use std::collections::HashMap;
use std::path::Path;

/// An `Io` wrapper that records operations in a trace. The blocking cold-path calls are not recorded: they change nothing,
/// except that `lock` creates its file if it is missing.
pub struct TraceIo {
    inner: Box<dyn Io>,
    trace: Trace,
    number: u32,
    /// Maps each operation number, which `inner` sees as the token, to the submitter's token.
    tokens: HashMap<u64, Token>,
}

impl TraceIo {
    /// `inner` must have nothing in flight.
    pub fn new(inner: Box<dyn Io>, trace: &Trace) -> Self {
        assert_eq!(inner.in_flight(), 0, "tracing must start with no operations in flight");
        Self { inner, trace: trace.clone(), number: trace.add_io(), tokens: HashMap::new() }
    }

    /// Records completions and restores the submitters' tokens.
    fn record(&mut self, completions: &mut [Completion]) {
        for completion in completions {
            self.trace.complete(self.number, completion.token, completion.result);
            completion.token = self.tokens.remove(&completion.token).expect("a completion has its submission");
        }
    }
}

impl Io for TraceIo {
    fn submit(&mut self, token: Token, op: Op) {
        let operation = self.trace.submit(self.number, &op);
        self.tokens.insert(operation, token);
        self.inner.submit(operation, op);
    }

    fn flush(&mut self) {
        self.inner.flush();
    }

    fn flush_and_take(&mut self, completions: &mut Vec<Completion>) {
        let before = completions.len();
        self.inner.flush_and_take(completions);
        self.record(&mut completions[before..]);
    }

    fn poll(&mut self, completions: &mut Vec<Completion>) {
        let before = completions.len();
        self.inner.poll(completions);
        self.record(&mut completions[before..]);
    }

    fn wait(&mut self, completions: &mut Vec<Completion>) {
        let before = completions.len();
        self.inner.wait(completions);
        self.record(&mut completions[before..]);
    }

    fn in_flight(&self) -> usize {
        self.inner.in_flight()
    }

    crate::io::forward_descriptions!();

    fn list(&mut self, directory: &Path) -> IoResult<Vec<DirEntry>> {
        self.inner.list(directory)
    }

    fn file_size(&mut self, path: &Path) -> IoResult<Option<u64>> {
        self.inner.file_size(path)
    }

    fn lock(&mut self, path: &Path) -> IoResult<()> {
        self.inner.lock(path)
    }
}
