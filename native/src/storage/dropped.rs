//! Saves the records that a replica is about to drop although they may have been acknowledged, so that an operator can still
//! recover them (durability.md rule 49). That happens when a follower truncates after an unclean election (`keep_tail`), when a
//! damaged replica is replaced by a new copy (`keep_segments`), and when recovery meets a damaged journal.
//!
//! ```text
//!   dropped/<topic id>-<partition>.<cause>.<leader epoch>.<first offset>[-<last offset>][.<generation>].log
//! ```
//! A file holds record batches back to back, as a segment does, and may have damaged parts. It gets its name only once it is
//! durable, and only the operator deletes it. packages/protocol/src/admin/scrub.ts parses the names.

use super::ReadError;
use super::log::partition::Partition;
use super::log::segment::{DataPaths, SegmentName, absent_is_empty};
use super::segments::walk::{self, SegmentFile, WalkStart};
use super::types::{BatchOffsets, FilePosition, Offset, PartitionId};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId, Io, IoError, IoResult, Op, OpenMode};
use std::future::Future;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Each write of this size is synced, so that a long copy never leaves the disk a backlog that would stall the journal.
const WRITE_SIZE: usize = 1 << 20;

/// Byte ranges of a file that hold batches.
pub struct Source {
    pub path: PathBuf,
    pub ranges: Vec<Range<u64>>,
}

impl Source {
    pub fn of(path: PathBuf, range: Range<u64>) -> Self {
        Self { path, ranges: Vec::from([range]) }
    }
}

/// Batches to copy into one file.
pub struct DroppedFile {
    pub id: PartitionId,
    pub cause: &'static str,
    /// The leader epoch of the last batch. With its offset it identifies the log, so equal names mean equal records.
    pub leader_epoch: i32,
    pub first: Offset,
    /// The offset after the last batch, if it is known.
    pub end: Option<Offset>,
    pub sources: Vec<Source>,
}

impl DroppedFile {
    /// Makes the file durable. One that an interrupted attempt completed is left alone, because its sources may be gone.
    pub async fn write(&self, files: &Files, paths: &DataPaths) -> IoResult<()> {
        let Self { id, cause, leader_epoch, first, end, .. } = self;
        let last = end.map_or(String::new(), |end| format!("-{}", end.0 - 1));
        let path = paths.dropped().join(format!("{}.{cause}.{leader_epoch}.{first}{last}.log", id.directory()));
        files.make_directory(&paths.dropped()).await?;
        match files.open(&path, OpenMode::Read).await {
            Ok(file) => files.close(file).await?,
            Err(IoError::NOT_FOUND) => {
                let partial = paths.dropped().join(format!("{}.log.partial", id.directory()));
                let file = files.open(&partial, OpenMode::Write).await?;
                let copied = self.copy_to(files, file).await;
                files.close(file).await?;
                if let Err(error) = copied {
                    return files.remove_file(&partial).await.and(Err(error));
                }
                files.call(Op::Rename { from: partial, to: path }).await?;
            }
            Err(error) => return Err(error),
        }
        files.sync_directory(&paths.dropped()).await?;
        files.sync_directory(&paths.root).await
    }

    async fn copy_to(&self, files: &Files, file: FileId) -> IoResult<()> {
        let size = self.sources.iter().flat_map(|source| &source.ranges).map(|range| range.end - range.start).sum();
        files.call(Op::SetSize { file, size: 0 }).await?;
        files.call(Op::Allocate { file, position: 0, size }).await?;
        let mut output = Output { file, buffer: AlignedBuffer::new(WRITE_SIZE.min(size as usize)), count: 0, position: 0 };
        for Source { path, ranges } in &self.sources {
            files.with_file(path, OpenMode::Read, async |source| output.append(files, source, ranges).await).await?;
        }
        output.flush(files).await
    }
}

struct Output {
    file: FileId,
    buffer: AlignedBuffer,
    /// The number of bytes in the buffer, and their position in the file.
    count: usize,
    position: u64,
}

impl Output {
    /// Skips what lies beyond the end of the source.
    async fn append(&mut self, files: &Files, source: FileId, ranges: &[Range<u64>]) -> IoResult<()> {
        for range in ranges {
            let mut position = range.start;
            while position < range.end {
                if self.count == self.buffer.size() {
                    self.flush(files).await?;
                }
                let size = (self.buffer.size() - self.count).min((range.end - position) as usize);
                self.count += files.read(source, position, self.buffer.io_slice(self.count, size)).await?;
                position += size as u64;
            }
        }
        Ok(())
    }

    async fn flush(&mut self, files: &Files) -> IoResult<()> {
        let count = std::mem::take(&mut self.count);
        if count > 0 {
            files.write_durably(self.file, self.position, &[self.buffer.io_slice(0, count)]).await?;
        }
        self.position += count as u64;
        Ok(())
    }
}

/// Returns the task that copies the batches from the one that contains `first` to the end of the log. All of the log's batches
/// must already be in their segment files.
pub fn keep_tail(files: Files, paths: DataPaths, log: &Partition, first: Offset) -> impl Future<Output = IoResult<()>> + use<> {
    let index = log.segments().index_of(first).unwrap_or(0);
    let next = log.segments().get(index + 1).map_or(log.end(), |next| next.base);
    let segment = log.segments().get(index).map(|segment| SegmentFile { base: segment.base, size: segment.size, next });
    let sources =
        log.segments().iter().skip(index).map(|segment| Source::of(paths.log(&log.id(), segment.name()), 0..segment.size));
    let leader_epoch = log.epochs().latest().map_or(0, |latest| latest.leader_epoch);
    let mut dropped =
        DroppedFile { id: log.id(), cause: "truncated", leader_epoch, first, end: Some(log.end()), sources: sources.collect() };
    async move {
        if let (Some(segment), Some(source)) = (segment.filter(|segment| segment.size > 0), dropped.sources.first_mut()) {
            source.ranges[0].start = position_of(&files, &source.path, segment, first).await?.0;
        }
        dropped.sources.retain(|source| !source.ranges[0].is_empty());
        if dropped.sources.is_empty() {
            return Ok(());
        }
        dropped.write(&files, &paths).await
    }
}

/// The position of the first batch that ends above the offset, or that of damage before it.
async fn position_of(files: &Files, path: &Path, segment: SegmentFile, offset: Offset) -> IoResult<FilePosition> {
    let (file, mut found) = (files.open(path, OpenMode::Read).await?, FilePosition::START);
    let walked = walk::headers_of(files, file, segment, WalkStart::of(segment), |header, position| {
        found = if header.next() > offset { position } else { position + u64::from(header.size) };
        header.next() <= offset
    })
    .await;
    files.close(file).await?;
    match walked {
        Err(ReadError::Io(error)) => Err(error),
        _ => Ok(found),
    }
}

/// Returns the task that moves all segment files of a damaged replica out of its directory, before that is deleted.
pub fn keep_segments(
    io: &mut dyn Io,
    files: Files,
    paths: DataPaths,
    log: &Partition,
) -> impl Future<Output = IoResult<()>> + use<> {
    // List the directory, because a replica that was found corrupt at startup has no list of segments in memory.
    let entries = absent_is_empty(io.list(&paths.partition(&log.id())));
    let (id, leader_epoch) = (log.id(), log.leader_epoch());
    async move {
        files.make_directory(&paths.dropped()).await?;
        files.sync_directory(&paths.root).await?;
        for name in entries?.iter().filter(|entry| entry.size > 0).filter_map(|entry| SegmentName::of_log(&entry.name)) {
            let kept = format!("{}.replaced.{leader_epoch}.{}.{}.log", id.directory(), name.base, name.generation);
            files.sync_path(&paths.log(&id, name), OpenMode::Write).await?;
            files.call(Op::Rename { from: paths.log(&id, name), to: paths.dropped().join(kept) }).await?;
        }
        files.sync_directory(&paths.dropped()).await
    }
}
