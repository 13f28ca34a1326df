use crate::io::{AlignedBuffer, IoResult, Piece};
use std::os::fd::RawFd;
use std::sync::{Condvar, Mutex};

/// Written at a time.
const STAGE_SIZE: usize = 2 << 20;

/// However many threads there are: two keep a device busy, and a commit shall find one more. Each is made when it is first needed.
pub(in crate::io) const STAGES_COUNT: usize = 3;

/// Memory that the device can read, for whole blocks on their way to it.
pub(super) struct Stages {
    /// The one given back last is taken first, as it is warm. None has yet to be made.
    free: Mutex<Vec<Option<AlignedBuffer>>>,
    came_back: Condvar,
}

impl Default for Stages {
    fn default() -> Self {
        Self { free: Mutex::new((0..STAGES_COUNT).map(|_| None).collect()), came_back: Condvar::new() }
    }
}

impl Stages {
    /// Waits for one.
    fn lend<T>(&self, write: impl FnOnce(&mut AlignedBuffer) -> T) -> T {
        const UNHARMED: &str = "no thread panics with the stages";
        let free = self.free.lock().expect(UNHARMED);
        let stage = self.came_back.wait_while(free, |free| free.is_empty()).expect(UNHARMED).pop().expect("waited for");
        let mut stage = stage.unwrap_or_else(|| AlignedBuffer::new(STAGE_SIZE));
        let written = write(&mut stage);
        self.free.lock().expect(UNHARMED).push(Some(stage));
        self.came_back.notify_one();
        written
    }
}

/// Whole blocks, from memory that the device may not be able to read, by a descriptor with O_DIRECT. The bytes written; fewer than asked if the
/// device took fewer.
pub(super) fn write_around(
    stages: &Stages,
    descriptor: RawFd,
    position: u64,
    pieces: &[Piece],
    call: &mut dyn FnMut(&dyn Fn() -> libc::ssize_t) -> IoResult<u64>,
) -> IoResult<u64> {
    stages.lend(|stage| {
        let mut source = Source { pieces, taken: 0 };
        let mut written = 0;
        loop {
            let size = source.fill(stage.bytes_mut());
            if size == 0 {
                return Ok(written);
            }
            let (memory, at) = (stage.bytes().as_ptr(), (position + written) as libc::off_t);
            // SAFETY: the descriptor is open until the last operation of its file has ended, and the stage is ours until then.
            let count = call(&|| unsafe { libc::pwrite(descriptor, memory.cast(), size, at) })?;
            written += count;
            if count < size as u64 {
                return Ok(written);
            }
        }
    })
}

/// What is left of a gathered write.
struct Source<'a> {
    pieces: &'a [Piece],
    /// Of the first piece.
    taken: usize,
}

impl Source<'_> {
    /// As much as there is, or fits; the size.
    fn fill(&mut self, target: &mut [u8]) -> usize {
        let mut filled = 0;
        while let Some(piece) = self.pieces.first().filter(|_| filled < target.len()) {
            let size = (piece.size() - self.taken).min(target.len() - filled);
            target[filled..filled + size].copy_from_slice(piece.cut(self.taken, size).bytes());
            filled += size;
            self.taken += size;
            if self.taken == piece.size() {
                self.pieces = &self.pieces[1..];
                self.taken = 0;
            }
        }
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn any_number_of_threads_shares_a_few_stages_and_one_alone_has_the_same_again() {
        let stages = Stages::default();
        let use_one = |_| {
            stages.lend(|stage| {
                std::thread::yield_now();
                stage.bytes().as_ptr().addr()
            })
        };
        let alone: BTreeSet<usize> = (0..9).map(use_one).collect();
        assert_eq!(alone.len(), 1);
        let together: BTreeSet<usize> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(|| (0..50).map(use_one).collect::<Vec<usize>>())).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("ends")).collect()
        });
        assert!(together.len() <= STAGES_COUNT, "{together:?}");
    }
}
