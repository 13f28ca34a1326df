use crate::io::around::in_place;
use crate::io::calls::iovec;
use crate::io::{AlignedBuffer, IoResult, Piece, BLOCK_SIZE, PIECES_MAX};
use std::os::fd::RawFd;
use std::sync::{Condvar, Mutex};

/// Copied at a time.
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
        let mut source = Source { pieces, at: 0, taken: 0 };
        let mut written = 0;
        loop {
            let iovecs = source.next_write(stage);
            if iovecs.is_empty() {
                return Ok(written);
            }
            let (vectors, at) = (iovecs.as_ptr(), (position + written) as libc::off_t);
            // SAFETY: the descriptor is open until the last operation of its file has ended; the stage is ours, and the pieces are promised, until then.
            let count = call(&|| unsafe { libc::pwritev(descriptor, vectors, iovecs.len() as libc::c_int, at) })?;
            written += count;
            if count < iovecs.iter().map(|vector| vector.iov_len as u64).sum() {
                return Ok(written);
            }
        }
    })
}

/// What is left of a gathered write.
struct Source<'a> {
    pieces: &'a [Piece],
    /// Of the first piece: where in the write it begins, and how much of it is gone.
    at: usize,
    taken: usize,
}

impl Source<'_> {
    /// As much as there is, or as the stage and one call take, each vector whole blocks. Blocks that lie in step are named where they are, and all
    /// between them is copied.
    fn next_write(&mut self, stage: &mut AlignedBuffer) -> Vec<libc::iovec> {
        let mut iovecs = Vec::new();
        let (mut listed, mut filled) = (0, 0);
        let stage_size = stage.size() / BLOCK_SIZE * BLOCK_SIZE;
        // Behind blocks in place three more may be listed: copies, such blocks, copies.
        while let Some(&piece) = self.pieces.first().filter(|_| filled < stage_size && iovecs.len() + 3 <= PIECES_MAX) {
            let blocks = in_place(piece, self.at);
            if self.taken == blocks.start && !blocks.is_empty() {
                iovecs.extend((filled > listed).then(|| iovec(&stage.piece(listed, filled - listed))));
                iovecs.push(iovec(&piece.cut(blocks.start, blocks.len())));
                (listed, self.taken) = (filled, blocks.end);
            } else {
                let until = if self.taken < blocks.start { blocks.start } else { piece.size() };
                let size = (until - self.taken).min(stage_size - filled);
                stage.bytes_mut()[filled..filled + size].copy_from_slice(piece.cut(self.taken, size).bytes());
                filled += size;
                self.taken += size;
            }
            if self.taken == piece.size() {
                (self.pieces, self.at, self.taken) = (&self.pieces[1..], self.at + piece.size(), 0);
            }
        }
        iovecs.extend((filled > listed).then(|| iovec(&stage.piece(listed, filled - listed))));
        iovecs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::suite::patterned;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// What the calls of a write would take, and how many they are.
    fn written_of(pieces: &[Piece], stage_size: usize) -> (Vec<u8>, usize) {
        let (mut source, mut stage) = (Source { pieces, at: 0, taken: 0 }, AlignedBuffer::new(stage_size));
        let (mut written, mut calls) = (Vec::new(), 0);
        loop {
            let iovecs = source.next_write(&mut stage);
            if iovecs.is_empty() {
                return (written, calls);
            }
            calls += 1;
            assert!(iovecs.len() <= PIECES_MAX);
            for vector in iovecs {
                assert!(vector.iov_len > 0 && (vector.iov_base.addr() | vector.iov_len).is_multiple_of(BLOCK_SIZE));
                // SAFETY: of the stage or of the pieces, which both live.
                written.extend_from_slice(unsafe { std::slice::from_raw_parts(vector.iov_base.cast(), vector.iov_len) });
            }
        }
    }

    /// Each of its size, in step or so far beside it; the last one is made to end with a block.
    fn pieces_of(memory: &AlignedBuffer, shapes: &[(usize, usize)]) -> Vec<Piece> {
        let mut at = 0;
        let piece_of = |(index, (size, beside)): (usize, &(usize, usize))| {
            let end = if index + 1 == shapes.len() { (at + size).next_multiple_of(BLOCK_SIZE) } else { at + size };
            let piece = memory.piece(at % BLOCK_SIZE + index % 7 * BLOCK_SIZE + beside, end - at);
            at = end;
            piece
        };
        shapes.iter().enumerate().map(piece_of).collect()
    }

    fn bytes_of(pieces: &[Piece]) -> Vec<u8> {
        pieces.iter().map(Piece::bytes).collect::<Vec<_>>().concat()
    }

    proptest! {
        #[test]
        fn all_bytes_are_written_in_their_order_from_whole_blocks_of_memory(
            shapes in prop::collection::vec((prop_oneof![1usize..50_000, Just(8 * BLOCK_SIZE)], prop_oneof![Just(0), 1usize..4096]), 1..12),
            stage_blocks in 1usize..20,
        ) {
            let memory = patterned(128 << 10, 3);
            let pieces = pieces_of(&memory, &shapes);
            prop_assert!(written_of(&pieces, stage_blocks * BLOCK_SIZE).0 == bytes_of(&pieces));
        }
    }

    #[test]
    fn more_blocks_in_step_than_one_call_takes_go_with_the_next() {
        let memory = patterned(128 << 10, 3);
        let pieces = pieces_of(&memory, &[(25_001, 0); 600]);
        let (written, calls) = written_of(&pieces, 4 << 20);
        assert!(written == bytes_of(&pieces) && calls == 2, "{calls}");
    }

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
