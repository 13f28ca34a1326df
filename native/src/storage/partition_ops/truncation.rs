//! Prepares the truncation of a follower's log, in a background task that changes nothing. It *locates* the batch boundary at or
//! below an offset, and works out the idempotent producer state there. `mod.rs` then journals the truncation and cuts the files.
//! Batches are never split: if one has offsets 40 to 49, a truncation to 45 ends the log at 40.
//!
//! Only the segment that contains the offset is read, from the nearest index entry on. The producer state normally needs no
//! reading, because it remembers each producer's batches above the high watermark, and can drop them. The log is replayed only if
//! the truncation goes further back than that, as after an unclean election.

use super::{Context, OpTaskResult, spawn_op_task};
use crate::io::disk::task::Files;
use crate::io::{FileId, OpenMode};
use crate::storage::ReadError;
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::{KnownBoundary, Partition};
use crate::storage::log::producer_state::file::read_saved;
use crate::storage::log::producer_state::{PRODUCERS_MAX, ProducerState, Truncated};
use crate::storage::log::segment::SegmentName;
use crate::storage::log::transactions::aborted::AbortedIndex;
use crate::storage::segments::index::{IndexLookup, shorten, start_at_offset};
use crate::storage::segments::walk::{self, SegmentFile, WalkStart};
use crate::storage::types::{BatchOffsets, FilePosition, Generation, Offset};
use std::path::PathBuf;

/// The end of the log after a truncation.
#[derive(Clone, Copy, Debug, Default)]
pub struct TruncationPoint {
    pub offset: Offset,
    pub segment: Offset,
    pub position: FilePosition,
    /// An upper bound on the timestamps that remain in the segment.
    pub max_timestamp: i64,
}

/// The state of the log after a truncation.
pub struct Located {
    pub point: TruncationPoint,
    pub producers: ProducerState,
    /// The index of the last segment, if it was used.
    pub index: Option<OffsetIndex>,
}

#[derive(Clone, Copy)]
struct Target {
    to: Offset,
    log_start: Offset,
}

/// How to get close to the truncation point within its segment.
enum Seek<F> {
    From(KnownBoundary),
    Index(Box<IndexLookup<F>>),
}

/// What is needed to rebuild the producer state from the log.
struct ProducerScan {
    /// The encoded producer state as of the last sync, from which the scan starts. Empty if that lies above the truncation point.
    start: Vec<u8>,
    directory: PathBuf,
    /// Where the scan starts if `start` cannot be used. It is the first segment's base offset and not the log start, because the
    /// batch that contains the log start may begin below it and open a transaction.
    first_base: Offset,
    history_start: i64,
    segments: Vec<(PathBuf, SegmentFile)>,
    wall_ms: i64,
}

/// Starts the task that locates a truncation. The partition must be *drained*: all its appended batches are durable and written.
pub fn locate(cx: &mut Context<'_>, handle: u32, to: Offset) {
    let state = cx.partitions.live(handle);
    let target = Target { to, log_start: state.log_start() };
    let segments: Vec<(PathBuf, SegmentFile)> =
        segments_up_to(state, to).map(|(name, segment)| (cx.env.paths.log(&state.id(), name), segment)).collect();
    let generation = segments_up_to(state, to).last().map_or(Generation::APPENDED, |(name, _)| name.generation);
    // Compaction may have removed every segment below the offset.
    let first_base = state.segments().first().map_or(state.end(), |segment| segment.base).min(to);
    let last = segments.last().cloned();
    let mut producers = state.producers().clone();
    let scan = ProducerScan {
        start: if state.recovery().synced().offset <= to { state.recovery().producers().to_vec() } else { Vec::new() },
        directory: cx.env.paths.partition(&state.id()),
        first_base: first_base.min(state.log_start()),
        history_start: if state.replica().is_replicated() { state.high_watermark().min(to).signed() } else { i64::MAX },
        segments,
        wall_ms: cx.env.now.wall_ms,
    };
    let known = state.recovery().known_boundary().filter(|known| known.at.offset <= to);
    let segment = last.as_ref().map_or(first_base, |(_, segment)| segment.base);
    let search = last.filter(|(_, segment)| segment.size > 0).map(|(path, segment)| {
        let key = FileKey { partition: handle, base: segment.base, generation };
        let find = move |index: &OffsetIndex| start_at_offset(index, segment, to);
        let seek = match known.filter(|known| known.at.segment == segment.base && !cx.segments.indexes.contains(key)) {
            Some(known) => Seek::From(known),
            None => Seek::Index(Box::new(cx.segments.indexes.take(cx.env, cx.partitions, key, find))),
        };
        (path, segment, seek)
    });
    let files = cx.env.files();
    spawn_op_task(cx.env, handle, async move {
        let located = async {
            let (point, index) = match search {
                Some((path, segment, seek)) => {
                    let find = async |file| find_point(&files, file, segment, seek, target).await;
                    files.with_file(&path, OpenMode::Read, find).await?
                }
                None => (TruncationPoint { offset: to, segment, position: FilePosition::START, max_timestamp: -1 }, None),
            };
            if producers.truncate_to(point.offset.signed()) == Truncated::NeedsReplay {
                producers = scan.run(&files, point.offset, producers.transactions.aborted).await?;
            }
            Ok(Box::new(Located { point, producers, index }))
        };
        located.await.map_or_else(OpTaskResult::Unreadable, OpTaskResult::Located)
    });
}

fn segments_up_to(state: &Partition, to: Offset) -> impl Iterator<Item = (SegmentName, SegmentFile)> + '_ {
    state.segments().iter().enumerate().take_while(move |(_, segment)| segment.base <= to).map(|(index, segment)| {
        let next = state.segments().get(index + 1).map_or(state.end(), |next| next.base);
        (segment.name(), SegmentFile { base: segment.base, size: segment.size, next })
    })
}

async fn find_point<F: Fn(&OffsetIndex) -> WalkStart>(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    seek: Seek<F>,
    target: Target,
) -> Result<(TruncationPoint, Option<OffsetIndex>), ReadError> {
    match seek {
        Seek::From(KnownBoundary { at, max_timestamp }) => {
            let start = WalkStart { position: at.position, offset: at.offset, is_exact: false };
            let point = scan_to(files, file, segment, start, target).await?;
            Ok((TruncationPoint { max_timestamp: point.max_timestamp.max(max_timestamp), ..point }, None))
        }
        Seek::Index(lookup) => {
            let (point, index) =
                lookup.run(files, file, segment, async |start| scan_to(files, file, segment, start, target).await).await;
            let point = point?;
            let index = shorten(files, file, segment, index.expect("the lookup took the index"), point.position).await?;
            Ok((TruncationPoint { max_timestamp: index.max_timestamp(), ..point }, Some(index)))
        }
    }
}

/// Scans from `start` to the truncation point. The timestamp in the result covers only the scanned batches.
async fn scan_to(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    Target { to, log_start }: Target,
) -> Result<TruncationPoint, ReadError> {
    let mut point = TruncationPoint { offset: to, segment: segment.base, position: start.position, max_timestamp: -1 };
    walk::headers_near(files, file, segment, start, |header, position| {
        if header.next() > to {
            // The new end is this batch's start, or the requested offset if that lies in a gap before the batch. If the
            // batch contains the log start, the new end is the log start, which leaves such a gap.
            point.offset = header.base().max(log_start).min(to);
            return false;
        }
        point.position = position + u64::from(header.size);
        point.max_timestamp = point.max_timestamp.max(header.max_timestamp);
        // Stop at the target offset, because the data after it may be damaged.
        header.next() < to
    })
    .await?;
    Ok(point)
}

impl ProducerScan {
    /// Replays the batch headers below `end`.
    async fn run(self, files: &Files, end: Offset, aborted: AbortedIndex) -> Result<ProducerState, ReadError> {
        let saved = read_saved(files, &self.directory, &self.start).await?;
        let start = saved.and_then(|saved| ProducerState::decode(&self.start, &saved, PRODUCERS_MAX).ok());
        let start = start.filter(|start| start.end_offset() <= end.signed());
        let mut producers = start.unwrap_or_else(|| ProducerState::new(self.first_base.signed(), PRODUCERS_MAX));
        producers.keep_history_from(self.history_start);
        let aborted = producers.begin_rebuild(aborted, end);
        let covered = producers.end_offset();
        for (path, segment) in self.segments.iter().filter(|(_, segment)| segment.next.signed() > covered) {
            walk::headers_and_markers(files, path, *segment, |header, marker| {
                if header.next() <= end {
                    producers.replay(header, marker, self.wall_ms);
                }
                header.next() < end
            })
            .await?;
        }
        producers.end_rebuild(aborted);
        Ok(producers)
    }
}
