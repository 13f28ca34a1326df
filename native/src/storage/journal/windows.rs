//! Sliding read window for journal scans. One part of the file is in memory while the next part is being read ahead.
//!
//! ```text
//!   file       |────────── window ──────────|────────── ahead ──────────|
//!                                      |── write ───|
//!   memory                    headroom |············|── ahead ──────────|   a write that crosses the boundary is made contiguous
//! ```

use crate::io::disk::task::{Files, Group};
use crate::io::{AlignedBuffer, BLOCK_SIZE, FileId, IoError, IoResult, Op, ReadBuffers, SharedSlice};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Bytes read per window.
const WINDOW_SIZE: u64 = 6 << 20;
/// Spare memory before a window, for the start of a write that crosses the boundary. It is as large as a window, so only the
/// largest single-batch writes have to be read again from their start.
const HEADROOM: u64 = WINDOW_SIZE;
/// Buffer memory kept for reuse. Replay holds two or three windows until it has written their contents.
const POOL_SIZE_MAX: usize = 60 << 20;
/// Size of each read. All reads of one window are in flight together.
const READ_SIZE: u64 = 1 << 20;

struct ReadWindow {
    buffer: Arc<AlignedBuffer>,
    from: u64,
    /// The position at which the read started. Bytes before it were copied from the previous window.
    read_from: u64,
    end: u64,
    /// Positions of the blocks that could not be read.
    unreadable: BTreeSet<u64>,
}

impl ReadWindow {
    fn index_of(&self, position: u64) -> usize {
        (headroom_before(self.read_from) + position - self.read_from) as usize
    }
}

struct PendingRead {
    buffer: Arc<AlignedBuffer>,
    from: u64,
    end: u64,
    reads: Group,
}

/// A window near the start of the file needs less headroom, which keeps the recovery of a small journal cheap.
fn headroom_before(from: u64) -> u64 {
    HEADROOM.min(from)
}

/// The buffer slice for one part of a window read that starts at `from`.
fn target_in(buffer: &AlignedBuffer, from: u64, (position, size): (u64, u64)) -> SharedSlice {
    buffer.io_slice((headroom_before(from) + position - from) as usize, size as usize)
}

pub(super) struct Windows {
    files: Files,
    file: FileId,
    file_size: u64,
    window: ReadWindow,
    ahead: Option<PendingRead>,
    /// Pool of window buffers. A buffer is reused once no batch in it is referenced.
    buffers: ReadBuffers,
}

impl Windows {
    /// `from` is the position at which the scan starts.
    pub fn new(files: Files, file: FileId, file_size: u64, from: u64) -> Self {
        let empty =
            ReadWindow { buffer: Arc::new(AlignedBuffer::new(1)), from, read_from: from, end: from, unreadable: BTreeSet::new() };
        let buffers = ReadBuffers::with_buffer_size((HEADROOM + WINDOW_SIZE) as usize, POOL_SIZE_MAX);
        Self { files, file, file_size, window: empty, ahead: None, buffers }
    }

    pub fn buffer(&self) -> &Arc<AlignedBuffer> {
        &self.window.buffer
    }

    /// Loads the range and returns its index in the buffer, or `None` if it extends past the end of the file. Fails only if
    /// part of this range is unreadable; bad blocks elsewhere in the window are ignored.
    pub async fn load(&mut self, position: u64, size: u64) -> IoResult<Option<usize>> {
        let end = position + size;
        if end > self.file_size {
            return Ok(None);
        }
        if position < self.window.from || end > self.window.end {
            self.advance(position, size).await?;
        }
        if self.window.unreadable.range(position..end).next().is_some() {
            return Err(IoError::MEDIA);
        }
        Ok(Some(self.window.index_of(position)))
    }

    /// Waits for in-flight reads. Must be called before the scan ends, whatever the reason.
    pub async fn close(&mut self) {
        if let Some(ahead) = self.ahead.take() {
            ahead.reads.await;
        }
    }

    async fn advance(&mut self, position: u64, size: u64) -> IoResult<()> {
        let is_sequential = (self.window.from..=self.window.end).contains(&position);
        let covers_range = |ahead: &PendingRead| {
            let follows = is_sequential && ahead.from == self.window.end;
            follows && ahead.from - position <= HEADROOM && position + size <= ahead.end
        };
        if !self.ahead.as_ref().is_some_and(covers_range) {
            self.close().await;
        }
        let next = self.ahead.take().unwrap_or_else(|| self.start_read(position, size));
        // Read ahead only during sequential access. After a jump, the scan may jump back.
        if is_sequential && next.end < self.file_size {
            self.ahead = Some(self.start_read(next.end, 0));
        }
        self.window = self.finish_read(next, position).await?;
        Ok(())
    }

    fn start_read(&self, from: u64, size: u64) -> PendingRead {
        let end = (from + size.max(WINDOW_SIZE)).min(self.file_size);
        let buffer = self.buffers.take((headroom_before(from) + end - from) as usize);
        let read = |part: (u64, u64)| Op::Read { file: self.file, position: part.0, target: target_in(&buffer, from, part) };
        let reads = self.files.begin(parts_of(from, end).map(read).collect());
        PendingRead { buffer, from, end, reads }
    }

    async fn finish_read(&self, PendingRead { buffer, from, end, reads }: PendingRead, position: u64) -> IoResult<ReadWindow> {
        let mut unreadable = BTreeSet::new();
        for (part, result) in parts_of(from, end).zip(reads.await) {
            match result {
                Ok(count) if count == part.1 => {}
                Err(error) if !error.is_unreadable() => return Err(error),
                // Rare: a bad sector, an interrupted read or a simulated short read.
                _ => unreadable.extend(read_blocks(&self.files, self.file, part.0, target_in(&buffer, from, part)).await?),
            }
        }
        let last = &self.window;
        let window = ReadWindow { buffer, from: position, read_from: from, end, unreadable };
        let missing = (from - position) as usize;
        if missing == 0 {
            return Ok(window);
        }
        let begin = last.index_of(position);
        let headroom = window.buffer.io_slice(headroom_before(from) as usize - missing, missing);
        // SAFETY: the window's read has completed, and its bytes have not been handed out yet.
        #[expect(unsafe_code)]
        unsafe {
            headroom.write(0, &last.buffer.bytes()[begin..begin + missing]);
        }
        let unreadable = last.unreadable.range(position..).copied().chain(window.unreadable).collect();
        Ok(ReadWindow { unreadable, ..window })
    }
}

/// Position and size of each read.
fn parts_of(from: u64, end: u64) -> impl Iterator<Item = (u64, u64)> {
    (from..end).step_by(READ_SIZE as usize).map(move |position| (position, READ_SIZE.min(end - position)))
}

/// Reads block by block and returns the positions of the unreadable blocks.
async fn read_blocks(files: &Files, file: FileId, from: u64, target: SharedSlice) -> IoResult<Vec<u64>> {
    let mut unreadable = Vec::new();
    for at in (0..target.size()).step_by(BLOCK_SIZE) {
        let position = from + at as u64;
        match files.read(file, position, target.sub_slice(at, BLOCK_SIZE.min(target.size() - at))).await {
            Ok(_) => {}
            Err(error) if error.is_unreadable() => unreadable.push(position),
            Err(error) => return Err(error),
        }
    }
    Ok(unreadable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::OpenMode;
    use crate::io::disk::sim::{FaultPlan, SimDisk, SimIo};
    use crate::io::disk::task::block_on;
    use proptest::prelude::*;
    use proptest::test_runner::TestRunner;
    use std::path::Path;

    const BLOCK: u64 = BLOCK_SIZE as u64;
    const PATH: &str = "/d/journal";
    const FILE_SIZE: u64 = 3 * WINDOW_SIZE + 5 * BLOCK;

    /// A disk with a file in which every 8-byte word holds its own position.
    fn disk() -> SimDisk {
        let disk = SimDisk::seeded(0);
        let bytes: Vec<u8> = (0..FILE_SIZE / 8).flat_map(|word| (word * 8).to_le_bytes()).collect();
        disk.put_file(Path::new(PATH), &bytes);
        disk
    }

    /// Runs the loads and returns the first and last word of each.
    fn loaded(disk: &SimDisk, loads: Vec<(u64, u64)>) -> Vec<IoResult<Option<(u64, u64)>>> {
        block_on(&mut SimIo::new(disk), |files| async move {
            let file = files.open(Path::new(PATH), OpenMode::Direct).await.expect("the file exists");
            let mut windows = Windows::new(files.clone(), file, FILE_SIZE, loads[0].0);
            let mut results = Vec::new();
            for (position, size) in loads {
                let word = |windows: &Windows, at: usize| {
                    u64::from_le_bytes(windows.buffer().bytes()[at..at + 8].try_into().expect("eight bytes"))
                };
                let found = windows.load(position, size).await;
                results.push(found.map(|at| at.map(|at| (word(&windows, at), word(&windows, at + size as usize - 8)))));
            }
            windows.close().await;
            files.close(file).await.expect("the file is open");
            results
        })
    }

    fn expected((position, size): (u64, u64)) -> Option<(u64, u64)> {
        (position + size <= FILE_SIZE).then_some((position, position + size - 8))
    }

    /// The loads of a scan over consecutive writes with occasional jumps: first each header block, then the whole write.
    fn loads_of(writes: &[(u64, bool)]) -> Vec<(u64, u64)> {
        let mut position = BLOCK;
        let mut loads = Vec::new();
        for (blocks, jumps) in writes {
            loads.extend([(position, BLOCK), (position, blocks * BLOCK)]);
            let next = position + blocks * BLOCK;
            position = if *jumps || next >= FILE_SIZE { BLOCK } else { next };
        }
        loads
    }

    #[test]
    fn every_load_returns_the_bytes_at_its_position() {
        let disk = disk();
        let blocks = prop_oneof![1u64..40, 1u64..700, 1u64..2_500, Just(2_048u64)];
        let writes = prop::collection::vec((blocks, prop::bool::weighted(0.1)), 20..60);
        let outcome = TestRunner::new(ProptestConfig::with_cases(12)).run(&writes, |writes| {
            let loads = loads_of(&writes);
            let wanted: Vec<_> = loads.iter().map(|load| Ok(expected(*load))).collect();
            prop_assert_eq!(loaded(&disk, loads), wanted);
            Ok(())
        });
        outcome.expect("all loads match the file");
    }

    #[test]
    fn an_unreadable_block_fails_only_the_loads_that_include_it() {
        let disk = disk();
        // The last block of a window, which is carried over to the next window, and a block that was read ahead.
        let bad = [WINDOW_SIZE - BLOCK, WINDOW_SIZE + 3 * BLOCK];
        disk.set_faults(bad.iter().fold(FaultPlan::new(), |plan, position| plan.bad_block("journal", *position)));
        let loads = vec![
            (0, BLOCK),
            (WINDOW_SIZE - 3 * BLOCK, 2 * BLOCK),
            (WINDOW_SIZE - 2 * BLOCK, 4 * BLOCK),
            (WINDOW_SIZE - 2 * BLOCK, BLOCK),
            (WINDOW_SIZE, 3 * BLOCK),
            (WINDOW_SIZE + 2 * BLOCK, 2 * BLOCK),
            (WINDOW_SIZE + 4 * BLOCK, BLOCK),
        ];
        let hits = |(position, size): &(u64, u64)| bad.iter().any(|bad| (*position..position + size).contains(bad));
        let wanted: Vec<_> =
            loads.iter().map(|load| if hits(load) { Err(IoError::MEDIA) } else { Ok(expected(*load)) }).collect();
        assert_eq!(loaded(&disk, loads), wanted);
        assert_eq!(wanted.iter().filter(|load| load.is_err()).count(), 2);
    }
}
