//! Manages the sparse segment indexes. An index is built during appends, saved when its segment is rolled, and loaded or
//! rebuilt when a read finds it missing, incomplete or wrong.

use super::walk::{self, SegmentFile, WalkStart};
use crate::io::disk::task::Files;
use crate::io::{FileId, IoResult, OpenMode, SharedSlice, prefetch};
use crate::protocol::records::batch::BatchHeader;
use crate::storage::environment::Environment;
use crate::storage::log::offset_index::{CHUNK_SIZE, INTERVAL_DEFAULT, OffsetIndex, ScanStart};
use crate::storage::log::open_files::FileKey;
use crate::storage::partitions::Partitions;
use crate::storage::types::{FilePosition, Offset};
use crate::storage::{ReadError, TaskResult};
use rustc_hash::FxHashMap;
use std::path::{Path, PathBuf};

/// Maximum number of indexes of sealed segments kept in memory.
const SEALED_MAX: usize = 64;

/// The indexes that are in memory: those of active segments, and a bounded number of sealed ones.
#[derive(Default)]
pub struct Indexes {
    by_segment: FxHashMap<FileKey, OffsetIndex>,
}

impl Indexes {
    /// Prefetches the index into the CPU cache before an append.
    pub fn prefetch(&self, key: FileKey) {
        self.by_segment.get(&key).into_iter().for_each(prefetch);
    }

    /// Indexes an appended batch if the index covers everything before it. Otherwise a later read completes the index.
    pub fn add_batch(&mut self, key: FileKey, header: &BatchHeader, position: FilePosition, interval: u32) {
        if position == FilePosition::START {
            self.by_segment.insert(key, OffsetIndex::new(key.base.signed(), interval));
        }
        let Some(index) = self.by_segment.get_mut(&key) else { return };
        if covered_to(index) == position && index.fits(header) {
            index.add_batch(header, position.0 as u32);
        }
    }

    /// Writes the index to its file and frees its saved entries. No sync is needed because the file is validated on load.
    /// Called when a segment is sealed, and when an idle partition has a large index.
    pub fn save(&mut self, env: &mut Environment, partitions: &mut Partitions, key: FileKey) {
        let Some(index) = self.by_segment.get_mut(&key) else { return };
        let bytes = index.encode_unsaved();
        let position = u64::from(index.first_unsaved_chunk()) * CHUNK_SIZE as u64;
        index.mark_saved();
        index.evict();
        let path = index_path(env, partitions, key);
        let files = env.files();
        self.trim(partitions);
        partitions.live(key.partition).log_mut().begin_index_write();
        env.spawn(async move {
            TaskResult::IndexWritten { partition: key.partition, result: write_index(&files, &path, position, bytes).await }
        });
    }

    /// Saves and evicts the active segment's index if it is large. Called for partitions that were idle since their checkpoint.
    pub fn evict_idle(&mut self, env: &mut Environment, partitions: &mut Partitions, partition: u32) {
        const IDLE_ENTRIES_MAX: usize = 256;
        let Some(active) = partitions.get(partition).and_then(|state| state.segments().last()) else { return };
        let key = FileKey::of(partition, active);
        if self.by_segment.get(&key).is_some_and(|index| index.in_memory_count() > IDLE_ENTRIES_MAX) {
            self.save(env, partitions, key);
        }
    }

    pub fn trim(&mut self, partitions: &Partitions) {
        if self.by_segment.len() <= SEALED_MAX + partitions.count() {
            return;
        }
        let partitions = &partitions;
        self.by_segment.retain(|key, _| {
            let active = partitions.get(key.partition).and_then(|state| state.segments().last());
            active.is_some_and(|segment| segment.name() == key.name())
        });
    }

    /// Prepares an index lookup for a task that reads a segment. If the in-memory index covers the whole file, or enough for this
    /// lookup, the start position is resolved now. Otherwise the task takes the index out of the cache and completes it, and
    /// concurrent readers find none. A segment that is being appended to may have grown again by the time the index is back.
    /// `is_sufficient` says that an incomplete index will do for this lookup, so that not every reader takes it out again.
    pub fn lookup<F: Fn(&OffsetIndex) -> WalkStart>(
        &mut self,
        env: &Environment,
        partitions: &Partitions,
        key: FileKey,
        segment: SegmentFile,
        is_sufficient: impl Fn(&OffsetIndex) -> bool,
        find: F,
    ) -> IndexLookup<F> {
        let covers_enough = |index: &OffsetIndex| covered_to(index) >= segment.end() || is_sufficient(index);
        let start = self.by_segment.get(&key).filter(|index| !index.is_evicted() && covers_enough(index)).map(&find);
        let index = if start.is_some() { None } else { self.by_segment.remove(&key) };
        IndexLookup { find, start, index, path: index_path(env, partitions, key) }
    }

    pub fn contains(&self, key: FileKey) -> bool {
        self.by_segment.contains_key(&key)
    }

    /// Like `lookup`, but always takes the index, so that `IndexLookup::run` returns it.
    pub fn take<F>(&mut self, env: &Environment, partitions: &Partitions, key: FileKey, find: F) -> IndexLookup<F> {
        IndexLookup { find, start: None, index: self.by_segment.remove(&key), path: index_path(env, partitions, key) }
    }

    /// Stores an index that a task completed, if it covers more than the current one.
    pub fn put(&mut self, partitions: &Partitions, key: FileKey, index: Option<OffsetIndex>) {
        let Some(index) = index else { return };
        let is_segment_there = partitions.get(key.partition).is_some_and(|state| state.has_file(key.name()));
        let is_longer = self.by_segment.get(&key).is_none_or(|known| known.covered_to() < index.covered_to());
        if is_segment_there && is_longer {
            self.by_segment.insert(key, index);
            self.trim(partitions);
        }
    }

    pub fn remove(&mut self, key: FileKey) {
        self.by_segment.remove(&key);
    }

    pub fn remove_partition(&mut self, partition: u32) {
        self.by_segment.retain(|key, _| key.partition != partition);
    }
}

fn index_path(env: &Environment, partitions: &Partitions, key: FileKey) -> PathBuf {
    let id = partitions.id_of(key.partition);
    env.paths.index(&id, key.name())
}

/// An index lookup for a background task: either a resolved start position, or an index to complete first.
pub struct IndexLookup<F> {
    find: F,
    start: Option<WalkStart>,
    index: Option<OffsetIndex>,
    path: PathBuf,
}

impl<F: Fn(&OffsetIndex) -> WalkStart> IndexLookup<F> {
    /// Calls `scan` with the start position from the index. If that position is not a valid batch, rebuilds the index and
    /// calls it again. Also returns the index if it had to be completed or rebuilt.
    pub async fn run<T>(
        self,
        files: &Files,
        file: FileId,
        segment: SegmentFile,
        scan: impl AsyncFn(WalkStart) -> Result<T, ReadError>,
    ) -> (Result<T, ReadError>, Option<OffsetIndex>) {
        let Self { find, start, index, path } = self;
        let completed = match start {
            Some(start) => Ok((start, None)),
            None => complete(files, file, segment, index, &path).await.map(|index| (find(&index), Some(index))),
        };
        let (start, index) = match completed {
            Ok(completed) => completed,
            Err(error) => return (Err(error), None),
        };
        match scan(start).await {
            // Either the log is corrupt or the index has diverged. Rebuilding the index from the log shows which.
            Err(ReadError::Corrupt { .. }) if start.position > FilePosition::START => match rebuild(files, file, segment).await {
                Ok(index) => (scan(find(&index)).await, Some(index)),
                Err(error) => (Err(error), None),
            },
            result => (result, index),
        }
    }
}

/// Where to start scanning for the batch that contains `offset`.
pub fn start_at_offset(index: &OffsetIndex, segment: SegmentFile, offset: Offset) -> WalkStart {
    start_of(index.find_offset(offset.signed()), segment)
}

/// Where to start scanning for the first batch at or above `offset` that may have a record at or after `timestamp`.
pub fn start_at_timestamp(index: &OffsetIndex, segment: SegmentFile, timestamp: i64, offset: Offset) -> WalkStart {
    let by_time = match index.find_timestamp(timestamp) {
        // No indexed batch matches. The index covers the whole segment or ends at a corrupt batch, which must not be skipped.
        ScanStart::Absent => WalkStart { position: covered_to(index), offset: segment.base, is_exact: false },
        found => start_of(found, segment),
    };
    let by_offset = start_at_offset(index, segment, offset);
    if by_offset.position > by_time.position { by_offset } else { by_time }
}

fn covered_to(index: &OffsetIndex) -> FilePosition {
    FilePosition(u64::from(index.covered_to()))
}

fn start_of(found: ScanStart, segment: SegmentFile) -> WalkStart {
    match found {
        ScanStart::Position { position, base_offset } => {
            WalkStart { position: FilePosition(u64::from(position)), offset: Offset(base_offset as u64), is_exact: position > 0 }
        }
        ScanStart::Absent | ScanStart::Evicted => WalkStart::of(segment),
    }
}

async fn write_index(files: &Files, path: &Path, position: u64, bytes: Vec<u8>) -> IoResult<()> {
    files.with_file(path, OpenMode::Write, async |file| files.write(file, position, &[SharedSlice::copy_of(&bytes)]).await).await
}

/// Rebuilds the index from the log, ignoring the index file.
async fn rebuild(files: &Files, file: FileId, segment: SegmentFile) -> Result<OffsetIndex, ReadError> {
    extend_to_damage(files, file, segment, OffsetIndex::new(segment.base.signed(), INTERVAL_DEFAULT)).await
}

/// Returns an index of the whole segment. It starts from `known` or from the index file and scans the remainder of the log.
/// An index that contradicts the log is discarded and rebuilt.
async fn complete(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    known: Option<OffsetIndex>,
    path: &Path,
) -> Result<OffsetIndex, ReadError> {
    let base = segment.base.signed();
    let known = match known {
        Some(index) if !index.is_evicted() => index,
        evicted => {
            // Treat an unreadable index file as missing.
            let bytes = files.read_file(path).await.ok().flatten().unwrap_or_default();
            // Prefer restoring the evicted index, because entries added since it was saved are not in the file.
            let restored = evicted.and_then(|mut index| index.restore(&bytes).is_ok().then_some(index));
            restored.unwrap_or_else(|| OffsetIndex::load(&bytes, base, INTERVAL_DEFAULT, segment.size as u32).index)
        }
    };
    match extend(files, file, segment, known).await {
        Err(ReadError::Corrupt { .. }) => rebuild(files, file, segment).await,
        other => other,
    }
}

/// Returns the index of a segment that is about to be cut at `end`, and whose index file is removed with that.
pub async fn shorten(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    mut index: OffsetIndex,
    end: FilePosition,
) -> Result<OffsetIndex, ReadError> {
    index.mark_unsaved();
    index.truncate_to(end.0 as u32);
    extend(files, file, SegmentFile { size: end.0, ..segment }, index).await
}

async fn extend(files: &Files, file: FileId, segment: SegmentFile, mut index: OffsetIndex) -> Result<OffsetIndex, ReadError> {
    let position = covered_to(&index);
    let start = WalkStart { position, offset: segment.base, is_exact: false };
    if position < segment.end() {
        walk::headers_of(files, file, segment, start, |header, position| try_add_batch(&mut index, header, position)).await?;
    }
    Ok(index)
}

/// Like `extend`, but stops at a corrupt batch instead of failing, so that the batches before it can still be served.
async fn extend_to_damage(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    mut index: OffsetIndex,
) -> Result<OffsetIndex, ReadError> {
    let start = WalkStart::of(segment);
    match walk::headers_of(files, file, segment, start, |header, position| try_add_batch(&mut index, header, position)).await {
        Ok(()) | Err(ReadError::Corrupt { .. }) => Ok(index),
        Err(error) => Err(error),
    }
}

fn try_add_batch(index: &mut OffsetIndex, header: &BatchHeader, position: FilePosition) -> bool {
    let fits = index.fits(header);
    if fits {
        index.add_batch(header, position.0 as u32);
    }
    fits
}
