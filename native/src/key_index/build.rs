//! Writes the files of the key index, which finds a key's records without a scan of the log. Such a file is a *run*. It covers a
//! range of offsets, and maps each key to its *postings*: the offset, timestamp and file position of each of its records. A
//! *chunk* is a group of one key's postings. `indexer.rs` decides when to write a new run from the log, and when to replace
//! several runs by one.
//!
//! `index_after` reads the records after the last run, collects their postings in memory, and writes them in key order. The run
//! ends early if that memory is full. `merge` streams its inputs, which are already sorted, so it does not read the log.

use super::Limits;
use super::files::{DAMAGED, Disk, FileReader};
use super::log_view::LogView;
use super::run::{Chunk, Extent, Merged, Posting, SortedRun, encode_chunk, encode_key};
use super::tree::{Target, TreeWriter, shared_size};
use crate::compaction::Aborted;
use crate::io::IoResult;
use crate::io::disk::task::block_on;
use crate::protocol::records::batch::{BatchHeader, HEADER_SIZE};
use crate::protocol::records::crc32c::crc32c;
use crate::protocol::records::scan::DECOMPRESSED_SIZE_MAX;
use crate::push::walk::{Record, walk_batch};
use crate::storage::log::segment::Segment;
use crate::storage::types::Offset;
use std::ops::Range;
use std::sync::Arc;

/// The most bytes that are read and decoded for one new index file. The limit keeps a long log from holding up the indexing of
/// other replicas.
const READ_SIZE_MAX: u64 = 128 << 20;
/// The most aborted transactions that one new index file covers.
const ABORTED_MAX: usize = 1 << 16;
/// Compaction can triple the size of a batch's records by adding delete horizons.
const RECORDS_SIZE_MAX: usize = 3 * DECOMPRESSED_SIZE_MAX;

/// Indexes the records that follow `last`, as far as the memory and the log's intact batches go.
pub fn index_after(disk: &mut Disk, log: &LogView, last: Option<&SortedRun>, limits: Limits) -> IoResult<Arc<SortedRun>> {
    let base = last.map_or(log.start, |run| run.extent.next);
    let lookup = log.aborted.clone().starting_at(base);
    let aborted = block_on(disk.io()?.io(), |files| async move { lookup.run(&files, ABORTED_MAX).await })?;
    let mut builder = Builder {
        unread: base..log.end.min(aborted.until),
        aborted: Aborted::of(&aborted),
        resume_at: (Offset(0), 0),
        has_transactions: false,
        entries: Entries { size_max: limits.build_size_max, ..Entries::default() },
    };
    let read = log.segments_after(last).try_for_each(|(segment, position)| builder.read(disk, log, segment, position));
    let Builder { unread: Range { start: next, .. }, resume_at, has_transactions, entries, .. } = builder;
    if next == base {
        return read.and(Err(DAMAGED));
    }
    // The run notes the leader epoch before `end`, and is dropped if a truncation changes that epoch. Whether its transactions
    // were aborted depends on markers that may lie after the run, anywhere below the high watermark.
    let end = if has_transactions { log.high_watermark } else { next };
    let extent = Extent {
        base,
        next,
        generation: log.compaction.generation,
        cleaned_size: log.cleaned_size(),
        depends_on: (end, log.epoch_before(end)),
        resume_at,
    };
    SortedRun::write(disk, log, extent, limits.block_size, |disk, tree| entries.write(disk, tree, limits.chunk_postings_max))
}

/// Merges consecutive runs into one. Chunks are copied as they are, unless retention has deleted their records.
pub fn merge(disk: &mut Disk, log: &LogView, runs: &[Arc<SortedRun>], limits: Limits) -> IoResult<Arc<SortedRun>> {
    let depends_on = runs.iter().map(|run| run.extent.depends_on).max().expect("a merge has inputs");
    let extent = Extent { base: runs[0].extent.base.max(log.earliest), depends_on, ..runs[runs.len() - 1].extent };
    SortedRun::write(disk, log, extent, limits.block_size, |disk, tree| {
        let mut merged = Merged::open(disk, runs, Target::START)?;
        while let Some((key, chunk)) = merged.entry() {
            if Chunk::open(chunk)?.newest >= extent.base {
                tree.add(disk, key, chunk)?;
            }
            merged.advance(disk)?;
        }
        Ok(())
    })
}

struct Builder {
    unread: Range<Offset>,
    aborted: Aborted,
    resume_at: (Offset, u64),
    has_transactions: bool,
    entries: Entries,
}

impl Builder {
    fn read(&mut self, disk: &mut Disk, log: &LogView, segment: &Segment, mut position: u64) -> IoResult<()> {
        if self.unread.is_empty() {
            return Ok(());
        }
        let mut file = FileReader::open(disk, &log.path_of(segment), segment.size)?;
        let mut previous_next = (position == 0).then_some(segment.base.signed());
        while position < segment.size && !self.unread.is_empty() {
            let header = BatchHeader::parse(file.read(disk, position, HEADER_SIZE)?).map_err(|_| DAMAGED)?;
            // The CRC covers neither the base offset nor the size.
            let follows =
                previous_next.map_or(header.next_offset() > self.unread.start.signed(), |next| header.base_offset >= next);
            let has_gap = header.base_offset > self.unread.start.max(log.compaction.gaps_below).signed();
            if !follows || has_gap || header.size as usize > RECORDS_SIZE_MAX {
                return Err(DAMAGED);
            }
            let is_new = header.next_offset() > self.unread.start.signed();
            disk.read_size += self.add_batch(&header, file.read(disk, position, header.size as usize)?, position)?;
            if self.unread.start.signed() >= header.next_offset() {
                position += u64::from(header.size);
            }
            (self.resume_at, previous_next) = ((segment.base, position), Some(header.next_offset()));
            if self.entries.is_full() || (is_new && disk.read_size >= READ_SIZE_MAX) {
                self.unread.end = self.unread.start;
            }
        }
        file.close(disk);
        Ok(())
    }

    /// Adds a posting for each unread record of the batch, and stops within it if the memory is full. Returns the bytes decoded.
    fn add_batch(&mut self, header: &BatchHeader, batch: &[u8], position: u64) -> IoResult<u64> {
        let position = u32::try_from(position + u64::from(header.size)).map_err(|_| DAMAGED)? - header.size;
        let (is_aborted, crc) = (self.aborted.covers(header), crc32c(&batch[..HEADER_SIZE]));
        let of_batch = Posting { position, size: header.size, crc, is_compressed: true, is_aborted, ..Posting::default() };
        let (count, entries) = (self.entries.postings.len(), &mut self.entries);
        let walked =
            walk_batch(batch, self.unread.clone(), RECORDS_SIZE_MAX, |&Record { offset, timestamp, key, body, .. }| {
                let mut posting = Posting { offset, timestamp, ..of_batch };
                if batch.as_ptr_range().contains(&body.as_ptr()) {
                    posting.position += (body.as_ptr().addr() - batch.as_ptr().addr()) as u32;
                    (posting.size, posting.crc, posting.is_compressed) = (body.len() as u32, crc32c(body), false);
                }
                entries.add(key, posting)
            });
        let mut walk = walked.ok_or(DAMAGED).inspect_err(|_| entries.postings.truncate(count))?;
        self.unread.start = walk.next();
        self.has_transactions |= header.attributes.is_transactional();
        Ok(walk.take_decoded_size() as u64)
    }
}

/// The postings of a new run in offset order, each with the range of its encoded key in `keys`.
#[derive(Default)]
struct Entries {
    postings: Vec<(Posting, Range<u32>)>,
    keys: Vec<u8>,
    size_max: usize,
}

/// The eight bytes of a key that follow the prefix which all keys share, and the index of its posting. Sorting by these bytes
/// first avoids most comparisons of whole keys.
type SortKey = (u64, u32);

impl Entries {
    fn is_full(&self) -> bool {
        self.keys.len() + size_of_val(&self.postings[..]) + self.postings.len() * size_of::<SortKey>() >= self.size_max
    }

    fn add(&mut self, key: Option<&[u8]>, posting: Posting) -> bool {
        if self.is_full() {
            return false;
        }
        let start = self.keys.len() as u32;
        encode_key(key, &mut self.keys);
        self.postings.push((posting, start..self.keys.len() as u32));
        true
    }

    fn key(&self, index: u32) -> &[u8] {
        let Range { start, end } = self.postings[index as usize].1;
        &self.keys[start as usize..end as usize]
    }

    fn write(&self, disk: &mut Disk, tree: &mut TreeWriter, chunk_postings_max: usize) -> IoResult<()> {
        let indexes = (0..self.postings.len() as u32).rev();
        let common = indexes.clone().map(|index| self.key(index)).reduce(|common, key| &common[..shared_size(common, key)]);
        let head_of = |index: u32| {
            let bytes = self.key(index)[common.map_or(0, <[u8]>::len)..].iter().zip((0..8).rev());
            bytes.fold(0, |head, (byte, place)| head | u64::from(*byte) << (8 * place))
        };
        let mut order: Vec<SortKey> = indexes.map(|index| (head_of(index), index)).collect();
        // Both sorts are stable, so a key's newest posting stays first.
        order.sort_by_key(|(head, _)| *head);
        order.chunk_by_mut(|one, other| one.0 == other.0).for_each(|alike| alike.sort_by_key(|(_, index)| self.key(*index)));
        let (mut postings, mut bytes) = (Vec::new(), Vec::new());
        let by_key = order.chunk_by(|one, other| one.0 == other.0 && self.key(one.1) == self.key(other.1));
        by_key.flat_map(|of_key| of_key.chunks(chunk_postings_max)).try_for_each(|chunk| {
            postings.clear();
            postings.extend(chunk.iter().map(|(_, index)| self.postings[*index as usize].0));
            bytes.clear();
            encode_chunk(&postings, &mut bytes);
            tree.add(disk, self.key(chunk[0].1), &bytes)
        })
    }
}
