//! The sparse indexes of segments: noted while appending, written when a segment is rolled, loaded or rebuilt when a
//! read needs one that is missing, short or wrong.

use super::walk::{self, SegmentFile, WalkStart};
use super::{Finished, ReadError, Store};
use crate::codec::batch::BatchHeader;
use crate::io::task::Files;
use crate::io::{FileId, IoResult, OpenMode};
use crate::log::offset_index::{OffsetIndex, Start, CHUNK_SIZE, INTERVAL_DEFAULT};
use crate::log::open_files::FileKey;
use crate::log::partition::Partition;
use std::path::{Path, PathBuf};

/// Indexes of sealed segments kept in memory.
const SEALED_MAX: usize = 64;

impl Store {
    pub(super) fn index_path(&mut self, key: FileKey) -> PathBuf {
        let id = self.live(key.partition).id;
        self.paths.index(&id, key.base)
    }

    /// Notes a batch that was listed, if the index reaches up to it; else a read completes the index later.
    pub(super) fn note_in_index(&mut self, key: FileKey, header: &BatchHeader, position: u64, interval: u32) {
        if position == 0 {
            self.indexes.insert(key, OffsetIndex::new(key.base as i64, interval));
        }
        let Some(index) = self.indexes.get_mut(&key) else { return };
        if u64::from(index.covered_to()) == position && index.fits(header) {
            index.note(header, position as u32);
        }
    }

    /// The index goes to its file, without a sync, as it proves itself when loaded: when its segment is sealed, or
    /// when it is idle and long, to give its memory back.
    pub(super) fn save_index(&mut self, key: FileKey) {
        let Some(index) = self.indexes.get_mut(&key) else { return };
        let bytes = index.encode_unsaved();
        let position = u64::from(index.first_unsaved_chunk()) * CHUNK_SIZE as u64;
        index.mark_saved();
        index.evict();
        let path = self.index_path(key);
        let files = self.files.clone();
        self.trim_indexes();
        self.live(key.partition).index_writes += 1;
        self.tasks.spawn(self.io.as_mut(), async move {
            Finished::IndexWritten { partition: key.partition, result: write_index(&files, &path, position, bytes).await }
        });
    }

    /// A partition that was quiet since its checkpoint gives back what a long index takes.
    pub(super) fn rest_index(&mut self, partition: u32) {
        const ENTRIES_AT_REST: usize = 256;
        let Some(base) = self.partition(partition).and_then(|state| state.active()).map(|segment| segment.base) else { return };
        let key = FileKey { partition, base };
        if self.indexes.get(&key).is_some_and(|index| index.kept_count() > ENTRIES_AT_REST) {
            self.save_index(key);
        }
    }

    fn trim_indexes(&mut self) {
        if self.indexes.len() <= SEALED_MAX + self.by_id.len() {
            return;
        }
        let partitions = &self.partitions;
        self.indexes.retain(|key, _| {
            let active = partitions.get(key.partition).and_then(Partition::active);
            active.is_some_and(|segment| segment.base == key.base)
        });
    }

    /// For a task that goes into a segment: where to begin, if the index in memory reaches as far as the file does, or knows enough. Else the
    /// task completes it, and who comes meanwhile finds none: all of a busy segment's readers would do that by turns.
    pub(super) fn guide<F: Fn(&OffsetIndex) -> WalkStart>(
        &mut self,
        key: FileKey,
        segment: SegmentFile,
        knows_enough: impl Fn(&OffsetIndex) -> bool,
        find: F,
    ) -> Guide<F> {
        let reaches_far = |index: &OffsetIndex| u64::from(index.covered_to()) >= segment.size || knows_enough(index);
        let start = self.indexes.get(&key).filter(|index| !index.is_evicted() && reaches_far(index)).map(&find);
        let index = if start.is_some() { None } else { self.indexes.remove(&key) };
        Guide { find, start, index, path: self.index_path(key) }
    }

    /// Behind such a task: kept if it reaches further than what is known now.
    pub(super) fn put_index(&mut self, key: FileKey, index: Option<OffsetIndex>) {
        let Some(index) = index else { return };
        let is_segment_there =
            self.partition(key.partition).is_some_and(|state| state.segments.iter().any(|segment| segment.base == key.base));
        let is_news = self.indexes.get(&key).is_none_or(|known| known.covered_to() < index.covered_to());
        if is_segment_there && is_news {
            self.indexes.insert(key, index);
            self.trim_indexes();
        }
    }

    pub(super) fn drop_index(&mut self, partition: u32, base: u64) {
        self.indexes.remove(&FileKey { partition, base });
    }

    pub(super) fn drop_indexes_of(&mut self, partition: u32) {
        self.indexes.retain(|key, _| key.partition != partition);
    }
}

/// How a task finds its way in a segment: by a place that is known, or by the index once that is complete.
pub(super) struct Guide<F> {
    find: F,
    start: Option<WalkStart>,
    index: Option<OffsetIndex>,
    path: PathBuf,
}

impl<F: Fn(&OffsetIndex) -> WalkStart> Guide<F> {
    /// Calls `look` with where the index points, and again if it pointed beside the batches. An index that had to be completed or made anew
    /// is handed back.
    pub async fn lead<T>(
        self,
        files: &Files,
        file: FileId,
        segment: SegmentFile,
        look: impl AsyncFn(WalkStart) -> Result<T, ReadError>,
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
        match look(start).await {
            // Damage, or an index that has diverged: the log itself decides.
            Err(ReadError::Corrupt { .. }) if start.position > 0 => match rebuild(files, file, segment).await {
                Ok(index) => (look(find(&index)).await, Some(index)),
                Err(error) => (Err(error), None),
            },
            result => (result, index),
        }
    }
}

/// To the batch that holds an offset.
pub(super) fn start_at_offset(index: &OffsetIndex, segment: SegmentFile, offset: u64) -> WalkStart {
    start_of(index.find_offset(offset as i64), segment)
}

/// To the first batch that may have a record of this time or a later one, at or above the offset.
pub(super) fn start_at_timestamp(index: &OffsetIndex, segment: SegmentFile, timestamp: i64, offset: u64) -> WalkStart {
    let by_time = match index.find_timestamp(timestamp) {
        // Not in what it knows. That is all of the segment, or ends with a damaged batch, which nobody passes over.
        Start::Absent => WalkStart { position: u64::from(index.covered_to()), offset: segment.base, is_exact: false },
        found => start_of(found, segment),
    };
    let by_offset = start_at_offset(index, segment, offset);
    if by_offset.position > by_time.position {
        by_offset
    } else {
        by_time
    }
}

fn start_of(found: Start, segment: SegmentFile) -> WalkStart {
    match found {
        Start::Position { position, base_offset } => {
            WalkStart { position: u64::from(position), offset: base_offset as u64, is_exact: position > 0 }
        }
        Start::Absent | Start::Evicted => WalkStart::of(segment),
    }
}

async fn write_index(files: &Files, path: &Path, position: u64, bytes: Vec<u8>) -> IoResult<()> {
    let mut buffer = crate::io::AlignedBuffer::new(bytes.len());
    buffer.bytes_mut()[..bytes.len()].copy_from_slice(&bytes);
    let file = files.open(path, OpenMode::Write).await?;
    let written = files.write(file, position, &[buffer.piece(0, bytes.len())], None).await;
    files.close(file).await?;
    written
}

/// Made anew from the log, whatever the index file says.
async fn rebuild(files: &Files, file: FileId, segment: SegmentFile) -> Result<OffsetIndex, ReadError> {
    extend_to_damage(files, file, segment, OffsetIndex::new(segment.base as i64, INTERVAL_DEFAULT)).await
}

/// An index that covers the whole segment: the one given or the file's, completed by walking what it lacks. One that
/// contradicts the log is thrown away and made anew.
async fn complete(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    known: Option<OffsetIndex>,
    path: &Path,
) -> Result<OffsetIndex, ReadError> {
    let base = segment.base as i64;
    let known = match known {
        Some(index) if !index.is_evicted() => index,
        evicted => {
            // One that cannot be read is as good as none.
            let bytes = files.read_file(path).await.ok().flatten().unwrap_or_default();
            // What it has noted since it rested is not in the file.
            let restored = evicted.and_then(|mut index| index.restore(&bytes).is_ok().then_some(index));
            restored.unwrap_or_else(|| OffsetIndex::load(&bytes, base, INTERVAL_DEFAULT, segment.size as u32).index)
        }
    };
    match extend(files, file, segment, known).await {
        Err(ReadError::Corrupt { .. }) => rebuild(files, file, segment).await,
        other => other,
    }
}

async fn extend(files: &Files, file: FileId, segment: SegmentFile, mut index: OffsetIndex) -> Result<OffsetIndex, ReadError> {
    let position = u64::from(index.covered_to());
    let start = WalkStart { position, offset: segment.base, is_exact: false };
    if position < segment.size {
        walk::headers_of(files, file, segment, start, |header, position| note(&mut index, header, position)).await?;
    }
    Ok(index)
}

/// As `extend`, but a damaged batch ends the index instead of failing: what lies before it is served.
async fn extend_to_damage(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    mut index: OffsetIndex,
) -> Result<OffsetIndex, ReadError> {
    let start = WalkStart::of(segment);
    match walk::headers_of(files, file, segment, start, |header, position| note(&mut index, header, position)).await {
        Ok(()) | Err(ReadError::Corrupt { .. }) => Ok(index),
        Err(error) => Err(error),
    }
}

fn note(index: &mut OffsetIndex, header: &BatchHeader, position: u64) -> bool {
    let fits = index.fits(header);
    if fits {
        index.note(header, position as u32);
    }
    fits
}
