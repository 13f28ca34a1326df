//! Splits a large buffered write into chunks (decision 0023).
//!
//! A file system with large folios allocates folios as large as the write. On a VM, the allocator usually has small free
//! pages at hand, while large ones must first be supplied by the host. The chunks are submitted together, and the kernel
//! writes them one after another. A write is also split when only its end should stay in the page cache.

use super::calls::iovec;
use super::page_cache::DONT_CACHE;
use crate::io::{IoResult, SharedSlice};
use std::ops::Range;

/// Smaller writes are not split, because one submission entry per chunk would cost more than it saves.
pub(in crate::io) const CHUNKED_SIZE_MIN: u64 = 512 << 10;
/// Chunks end at file positions that are multiples of this.
pub(in crate::io) const CHUNK_SIZE: u64 = 64 << 10;

/// Where a write is split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::io) enum Chunking {
    /// At each multiple of `CHUNK_SIZE`.
    Even,
    /// Once, at this file position. The part before it uses dontcache, and the rest stays cached.
    DontCacheUntil(u64),
}

impl Chunking {
    /// An empty chunk that starts at `position`, and the position at which it must end at the latest.
    fn begin(self, position: u64, first_iovec: usize) -> (WriteChunk, u64) {
        let (end, flags) = match self {
            Self::Even => ((position / CHUNK_SIZE + 1) * CHUNK_SIZE, 0),
            Self::DontCacheUntil(end) if position < end => (end, DONT_CACHE),
            Self::DontCacheUntil(_) => (u64::MAX, 0),
        };
        (WriteChunk { position, size: 0, flags, iovecs: first_iovec..first_iovec }, end)
    }
}

/// One write system call: its file range, its RWF_ flags and its part of the operation's iovec array.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::io) struct WriteChunk {
    pub position: u64,
    pub size: u64,
    pub flags: libc::c_int,
    pub iovecs: Range<usize>,
}

/// Splits a vectored write into chunks and appends their iovecs to `iovecs`.
pub(in crate::io) fn split_into_chunks(
    chunking: Chunking,
    position: u64,
    slices: &[SharedSlice],
    iovecs: &mut Vec<libc::iovec>,
) -> Vec<WriteChunk> {
    let mut chunks = Vec::new();
    let (mut chunk, mut end) = chunking.begin(position, iovecs.len());
    for slice in slices {
        let mut at = 0;
        while at < slice.size() {
            let remaining = (end - chunk.position - chunk.size) as usize;
            let part = remaining.min(slice.size() - at);
            iovecs.push(iovec(&slice.sub_slice(at, part)));
            at += part;
            chunk.size += part as u64;
            chunk.iovecs.end = iovecs.len();
            if part == remaining {
                chunks.push(chunk);
                (chunk, end) = chunking.begin(end, iovecs.len());
            }
        }
    }
    if chunk.size > 0 {
        chunks.push(chunk);
    }
    chunks
}

/// Combines the results of the chunks, which may complete in any order, into the result of the whole write.
pub(in crate::io) struct ChunkedWrite {
    left: usize,
    result: IoResult<u64>,
}

impl ChunkedWrite {
    pub fn new(chunk_count: usize) -> Self {
        Self { left: chunk_count, result: Ok(0) }
    }

    /// Records one chunk's result. After the last chunk, returns the total bytes written or an error.
    pub fn record(&mut self, chunk: IoResult<u64>) -> Option<IoResult<u64>> {
        self.left -= 1;
        self.result = match (self.result, chunk) {
            (Ok(sum), Ok(count)) => Ok(sum + count),
            (Err(error), _) | (_, Err(error)) => Err(error),
        };
        (self.left == 0).then_some(self.result)
    }
}

/// Writes the chunks sequentially and combines their results like `record`. Stops after an error or a short write.
pub(in crate::io) fn write_chunks(chunks: &[WriteChunk], mut write: impl FnMut(&WriteChunk) -> IoResult<u64>) -> IoResult<u64> {
    let mut written = 0;
    for chunk in chunks {
        let count = write(chunk)?;
        written += count;
        if count < chunk.size {
            break;
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{AlignedBuffer, IoError};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn chunks_cover_all_bytes_in_order_and_end_at_chunk_boundaries(
            position in 0u64..300_000,
            sizes in prop::collection::vec(0usize..150_000, 0..8)
        ) {
            let buffer = AlignedBuffer::new(sizes.iter().sum());
            let mut from = 0;
            let slices: Vec<SharedSlice> = sizes.iter().map(|size| { from += size; buffer.io_slice(from - size, *size) }).collect();
            let mut iovecs = vec![iovec(&buffer.io_slice(0, 0))];
            let chunks = split_into_chunks(Chunking::Even, position, &slices, &mut iovecs);
            let mut at = position;
            for (index, chunk) in chunks.iter().enumerate() {
                prop_assert_eq!(chunk.position, at);
                prop_assert!(chunk.size > 0);
                let sum: usize = iovecs[chunk.iovecs.clone()].iter().map(|vector| vector.iov_len).sum();
                prop_assert_eq!(sum as u64, chunk.size);
                at += chunk.size;
                prop_assert!(at % CHUNK_SIZE == 0 || index == chunks.len() - 1);
                prop_assert!((at - 1) / CHUNK_SIZE == chunk.position / CHUNK_SIZE);
            }
            prop_assert_eq!(at - position, from as u64);
            // The buffer is contiguous, so the vectors must be, too.
            for (left, right) in iovecs[1..].iter().zip(iovecs.iter().skip(2)) {
                prop_assert_eq!(left.iov_base as usize + left.iov_len, right.iov_base as usize);
            }
        }
    }

    #[test]
    fn the_dontcache_part_and_the_cached_part_are_one_chunk_each() {
        let buffer = AlignedBuffer::new(300_000);
        let slices = [buffer.io_slice(0, 100_000), buffer.io_slice(100_000, 200_000)];
        let chunks = split_into_chunks(Chunking::DontCacheUntil(303_104), 5_000, &slices, &mut Vec::new());
        let dont_cache = WriteChunk { position: 5_000, size: 298_104, flags: DONT_CACHE, iovecs: 0..2 };
        assert_eq!(chunks, [dont_cache, WriteChunk { position: 303_104, size: 1_896, flags: 0, iovecs: 2..3 }]);
    }

    #[test]
    fn the_result_is_the_sum_of_the_chunks_or_an_error() {
        let outcome = |chunks: &[IoResult<u64>]| {
            let mut write = ChunkedWrite::new(chunks.len());
            chunks.iter().filter_map(|chunk| write.record(*chunk)).collect::<Vec<_>>()
        };
        assert_eq!(outcome(&[Ok(10), Ok(10), Ok(3)]), [Ok(23)]);
        assert_eq!(outcome(&[Ok(10), Err(IoError(libc::ENOSPC)), Ok(3)]), [Err(IoError(libc::ENOSPC))]);
        assert_eq!(outcome(&[Err(IoError(libc::ENOSPC)), Ok(10), Ok(3)]), [Err(IoError(libc::ENOSPC))]);
        assert_eq!(outcome(&[Ok(7), Ok(10)]), [Ok(17)], "one short chunk makes the whole write short");
    }

    #[test]
    fn sequential_writing_stops_after_a_short_or_failed_chunk() {
        let chunks: Vec<WriteChunk> =
            (0..3).map(|index| WriteChunk { position: index * 10, size: 10, flags: 0, iovecs: 0..0 }).collect();
        let written = |results: [IoResult<u64>; 3]| {
            let mut attempted = Vec::new();
            let result = write_chunks(&chunks, |chunk| {
                attempted.push(chunk.position);
                results[(chunk.position / 10) as usize]
            });
            (result, attempted)
        };
        assert_eq!(written([Ok(10); 3]), (Ok(30), vec![0, 10, 20]));
        assert_eq!(written([Ok(10), Ok(4), Ok(10)]), (Ok(14), vec![0, 10]));
        assert_eq!(written([Ok(10), Err(IoError(libc::EIO)), Ok(10)]), (Err(IoError(libc::EIO)), vec![0, 10]));
    }
}
