//! A *run*, which is one immutable file of a partition's key index: `<base offset>-<next offset>-<generation>.keys` in the
//! partition's directory. The generation numbers the log's compaction passes. A *posting* says where one record is in its
//! segment.
//!
//! It maps each key in that range of offsets to its postings, one for each record. A busy key can have millions, so they are
//! split into *chunks* of at most 64, and each chunk is one entry of a B+ tree. The newest comes first, so the latest record of a
//! key is found without reading its history.
//!
//! ```text
//!   file:      tree (tree.rs) · trailer
//!   key:       nothing for a record without a key, or else 1 · the record's key, cut off after `KEY_SIZE_MAX + 1` bytes
//!   value:     a chunk of postings, newest first. A key's chunks are in that order too.
//!   chunk:     oldest offset, which is its rank in the tree · distance to the newest · postings
//!   posting:   offset and flags · timestamp · position · size · CRC u32
//! ```
//! Numbers are varints. A posting's offset, timestamp and position are differences from the posting before it.

use super::files::{DAMAGED, Disk, FileReader, FileWriter};
use super::log_view::LogView;
use super::tree::{Pointer, Root, Target, TreeCursor, TreeWriter};
use crate::io::IoResult;
use crate::protocol::records::key_set::KEY_SIZE_MAX;
use crate::protocol::records::sealed::{self, ENVELOPE_SIZE, FormatError};
use crate::protocol::records::varint::{take_varlong, write_varint};
use crate::storage::types::{Generation, Offset};
use std::cmp::Ordering;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Must equal the suffix in ts/broker/drives/replica-copy.ts.
const SUFFIX: &str = ".keys";
const MAGIC: [u8; 4] = *b"MRKI";
const VERSION: u16 = 2;
/// A topic ID and 13 numbers.
const TRAILER_SIZE: usize = ENVELOPE_SIZE + 16 + 13 * 8;

pub fn encode_key(key: Option<&[u8]>, target: &mut Vec<u8>) {
    if let Some(key) = key {
        target.push(1);
        target.extend_from_slice(&key[..key.len().min(KEY_SIZE_MAX + 1)]);
    }
}

/// Whether the encoded key may stand for several keys.
pub fn is_cut_off(key: &[u8]) -> bool {
    key.len() > 1 + KEY_SIZE_MAX
}

#[derive(Clone, Copy, Default)]
pub struct Posting {
    pub offset: Offset,
    pub timestamp: i64,
    /// Where the record's key, value and headers are in their segment, or else its whole batch if that is compressed.
    pub position: u32,
    pub size: u32,
    /// The CRC of those bytes, or of the batch's header.
    pub crc: u32,
    pub is_compressed: bool,
    pub is_aborted: bool,
}

/// The postings must be in descending order.
pub fn encode_chunk(postings: &[Posting], target: &mut Vec<u8>) {
    let mut previous = Posting { offset: postings[0].offset, ..Posting::default() };
    let oldest = postings[postings.len() - 1].offset;
    write_varint(target, oldest.signed());
    write_varint(target, (previous.offset - oldest) as i64);
    for posting in postings {
        let flags = i64::from(posting.is_compressed) | i64::from(posting.is_aborted) << 1;
        write_varint(target, ((previous.offset - posting.offset) as i64) << 2 | flags);
        write_varint(target, posting.timestamp.wrapping_sub(previous.timestamp));
        write_varint(target, i64::from(posting.position) - i64::from(previous.position));
        write_varint(target, posting.size.into());
        target.extend_from_slice(&posting.crc.to_le_bytes());
        previous = *posting;
    }
}

pub struct Chunk<'bytes> {
    pub newest: Offset,
    pub oldest: Offset,
    previous: Posting,
    rest: &'bytes [u8],
}

impl<'bytes> Chunk<'bytes> {
    pub fn open(mut rest: &'bytes [u8]) -> IoResult<Self> {
        let mut field = || take_varlong(&mut rest).map(i64::cast_unsigned).map_err(|_| DAMAGED);
        let oldest = Offset(field()?);
        let newest = Offset(oldest.0.wrapping_add(field()?));
        Ok(Self { newest, oldest, previous: Posting { offset: newest, ..Posting::default() }, rest })
    }

    pub fn next(&mut self) -> IoResult<Option<Posting>> {
        let Self { previous: posting, rest, .. } = self;
        if rest.is_empty() {
            return Ok(None);
        }
        let mut field = || take_varlong(rest).map_err(|_| DAMAGED);
        let head = field()? as u64;
        (posting.is_compressed, posting.is_aborted) = (head & 1 != 0, head & 2 != 0);
        posting.offset.0 = posting.offset.0.wrapping_sub(head >> 2);
        posting.timestamp = posting.timestamp.wrapping_add(field()?);
        posting.position = posting.position.wrapping_add(field()? as u32);
        posting.size = field()? as u32;
        let (crc, after) = rest.split_first_chunk().ok_or(DAMAGED)?;
        (posting.crc, *rest) = (u32::from_le_bytes(*crc), after);
        Ok(Some(*posting))
    }
}

/// The part of a log that a run describes.
#[derive(Clone, Copy)]
pub struct Extent {
    pub base: Offset,
    pub next: Offset,
    /// The log's generation, to which the positions refer.
    pub generation: Generation,
    /// The size of the last segment that compaction wrote. It tells apart two passes that got the same generation because a crash
    /// undid the first.
    pub cleaned_size: u64,
    /// An offset, and the leader epoch of the record before it. The run is valid only while the log still has that epoch there,
    /// which detects a truncation. The offset may be above `next` if the run has transactional records, because markers after the
    /// run decide whether those were aborted.
    pub depends_on: (Offset, i32),
    /// Where the next run starts to read the log: the base offset of a segment, and the position in it of the batch that has
    /// `next`.
    pub resume_at: (Offset, u64),
}

impl Extent {
    fn path(&self, log: &LogView) -> PathBuf {
        log.directory.join(format!("{:020}-{:020}-{}{SUFFIX}", self.base, self.next, self.generation))
    }
}

pub struct SortedRun {
    pub path: PathBuf,
    pub extent: Extent,
    root: Root,
    is_damaged: AtomicBool,
}

impl SortedRun {
    /// Creates a run with the entries that `fill` adds. If that fails, no file is left.
    pub fn write(
        disk: &mut Disk,
        log: &LogView,
        extent: Extent,
        block_size: usize,
        fill: impl FnOnce(&mut Disk, &mut TreeWriter) -> IoResult<()>,
    ) -> IoResult<Arc<Self>> {
        let path = extent.path(log);
        let written = FileWriter::create(disk, &path).and_then(|file| {
            let mut tree = TreeWriter::new(file, block_size);
            fill(disk, &mut tree)?;
            let (root, mut file) = tree.finish(disk)?;
            let run = Self { path: path.clone(), extent, root, is_damaged: AtomicBool::new(false) };
            file.append(disk, &run.trailer(log))?;
            file.flush(disk).map(|()| Arc::new(run))
        });
        written.inspect_err(|_| disk.delete(&path))
    }

    fn trailer(&self, log: &LogView) -> Vec<u8> {
        let (Extent { base, next, generation, cleaned_size, depends_on, resume_at }, Root { pointer, height }) =
            (self.extent, self.root);
        let extent =
            [base.0, next.0, generation.0, cleaned_size, depends_on.0.0, depends_on.1 as u64, resume_at.0.0, resume_at.1];
        let root = [pointer.position, pointer.size.into(), pointer.crc.into(), height.into()];
        let numbers = [log.partition.index.into()].into_iter().chain(extent).chain(root).flat_map(u64::to_le_bytes);
        sealed::seal(MAGIC, VERSION, &log.partition.topic.0.into_iter().chain(numbers).collect::<Vec<u8>>())
    }

    /// Reads the trailer. Fails if the file is incomplete, or belongs to another partition.
    pub fn open(disk: &mut Disk, log: &LogView, path: &Path, size: u64) -> IoResult<Arc<Self>> {
        let mut file = FileReader::open(disk, path, size)?;
        let run =
            file.read(disk, size.saturating_sub(TRAILER_SIZE as u64), TRAILER_SIZE).map(|trailer| Self::decode(trailer, log));
        file.close(disk);
        run?.ok().filter(|run| run.path == path && run.size() == size).map(Arc::new).ok_or(DAMAGED)
    }

    fn decode(trailer: &[u8], log: &LogView) -> Result<Self, FormatError> {
        let mut fields = sealed::open(trailer, MAGIC, VERSION)?;
        if (fields.array()?, fields.u64()?) != (log.partition.topic.0, log.partition.index.into()) {
            return Err(FormatError::Invalid("partition"));
        }
        let extent = Extent {
            base: Offset(fields.u64()?),
            next: Offset(fields.u64()?),
            generation: Generation(fields.u64()?),
            cleaned_size: fields.u64()?,
            depends_on: (Offset(fields.u64()?), fields.u64()? as i32),
            resume_at: (Offset(fields.u64()?), fields.u64()?),
        };
        let pointer = Pointer { position: fields.u64()?, size: fields.u64()? as u32, crc: fields.u64()? as u32 };
        let root = Root { pointer, height: fields.u64()? as u8 };
        Ok(Self { path: extent.path(log), extent, root, is_damaged: AtomicBool::new(false) })
    }

    pub fn size(&self) -> u64 {
        self.root.pointer.position + u64::from(self.root.pointer.size) + TRAILER_SIZE as u64
    }

    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    /// Passes on the result of reading the file. After an error, the indexer replaces the run.
    fn check<T>(&self, result: IoResult<T>) -> IoResult<T> {
        if result.as_ref().is_err_and(|error| !error.is_transient()) {
            self.is_damaged.store(true, Relaxed);
        }
        result
    }
}

/// The paths and sizes of the files that are named like runs.
pub fn list(disk: &mut Disk, log: &LogView) -> Vec<(PathBuf, u64)> {
    let entries = disk.io().and_then(|io| io.io().list(&log.directory)).unwrap_or_default();
    entries
        .iter()
        .filter(|entry| entry.name.ends_with(SUFFIX))
        .map(|entry| (log.directory.join(&entry.name), entry.size))
        .collect()
}

pub fn range_of(runs: &[Arc<SortedRun>]) -> Range<Offset> {
    runs.first().zip(runs.last()).map(|(first, last)| first.extent.base..last.extent.next).unwrap_or_default()
}

/// The entries of several runs, in the order of a single run.
pub struct Merged<'runs>(BinaryHeap<Box<Input<'runs>>>);

struct Input<'runs> {
    run: &'runs SortedRun,
    cursor: TreeCursor,
}

impl<'runs> Merged<'runs> {
    pub fn open(disk: &mut Disk, runs: &'runs [Arc<SortedRun>], target: Target) -> IoResult<Self> {
        let mut inputs = BinaryHeap::new();
        for run in runs {
            let opened = FileReader::open(disk, &run.path, run.size()).and_then(|file| TreeCursor::open(disk, file, run.root));
            let mut cursor = run.check(opened)?;
            if run.check(cursor.advance(disk, target))? {
                inputs.push(Box::new(Input { run, cursor }));
            }
        }
        Ok(Self(inputs))
    }

    /// The current key and chunk.
    pub fn entry(&self) -> Option<(&[u8], &[u8])> {
        self.0.peek().map(|input| (input.cursor.key(), input.cursor.value()))
    }

    pub fn advance(&mut self, disk: &mut Disk) -> IoResult<()> {
        self.advance_first(disk, Target::START)
    }

    /// Skips the entries before the target.
    pub fn seek(&mut self, disk: &mut Disk, target: Target) -> IoResult<()> {
        while self.entry().is_some_and(|(key, chunk)| target.is_after(key, chunk)) {
            self.advance_first(disk, target)?;
        }
        Ok(())
    }

    fn advance_first(&mut self, disk: &mut Disk, target: Target) -> IoResult<()> {
        let mut input = self.0.peek_mut().expect("there is a current entry");
        let advanced = input.cursor.advance(disk, target);
        if !input.run.check(advanced)? {
            PeekMut::pop(input);
        }
        Ok(())
    }
}

/// `BinaryHeap` yields its greatest element first. So the input with the lowest key counts as greatest, and among those the one
/// of the newest run.
impl Ord for Input<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        other.cursor.key().cmp(self.cursor.key()).then_with(|| self.run.extent.base.cmp(&other.run.extent.base))
    }
}

impl PartialOrd for Input<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Input<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Input<'_> {}
