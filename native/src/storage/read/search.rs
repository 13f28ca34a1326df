//! Timestamp search. It visits one segment at a time, holding a lease while reading it (durability.md rule 18), and starts
//! where the index shows that all earlier batches are older. Timestamps can decrease from batch to batch; the result is the
//! first record at or after the target time, whatever follows it.

use super::parked::{Parked, ParkedRequests};
use super::{Context, ReadTaskResult};
use crate::io::disk::task::Files;
use crate::io::{AlignedBuffer, FileId};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::decode::RecordError;
use crate::protocol::records::scan::{DECOMPRESSED_SIZE_MAX, INLINE_SIZE_MAX, RecordScanner, RecordSummary};
use crate::storage::environment::Environment;
use crate::storage::log::offset_index::OffsetIndex;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::Partition;
use crate::storage::log::segment::Segment;
use crate::storage::segments::index::start_at_timestamp;
use crate::storage::segments::walk::{self, SegmentFile, WalkStart};
use crate::storage::segments::written_part;
use crate::storage::types::{BatchOffsets, FilePosition, Generation, Offset, RequestId};
use crate::storage::{Event, ReadError, TaskResult, TimestampMatch, Waiter};
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
pub struct Search {
    pub partition: u32,
    request_id: RequestId,
    timestamp: i64,
    /// The high watermark when the search started. It is fixed because, under steady appends, the file never catches
    /// up with the current one.
    until: Offset,
    /// False if an earlier leader may have committed records above `until`.
    is_until_known: bool,
    /// Segments with a lower base offset have already been searched.
    from: Offset,
    /// The generation of the log that `from` refers to.
    generation: Generation,
}

/// The target of a search within one segment: a record at or after `timestamp`, between `log_start` and `limit`.
#[derive(Clone, Copy)]
struct SearchTarget {
    timestamp: i64,
    log_start: Offset,
    limit: Offset,
}

/// See `Store::find`.
pub fn begin(cx: &mut Context<'_>, parked: &mut ParkedRequests, partition: u32, request_id: RequestId, timestamp: i64) {
    let until = cx.partitions.get(partition).map_or(Offset(0), Partition::high_watermark);
    let is_until_known = cx.partitions.get(partition).is_some_and(|state| state.replica().is_high_watermark_known());
    advance(
        cx,
        parked,
        Search { partition, request_id, timestamp, until, is_until_known, from: Offset(0), generation: Generation::APPENDED },
    );
}

/// Continues the search in the next segment that may contain a match.
pub fn advance(cx: &mut Context<'_>, parked: &mut ParkedRequests, search: Search) {
    let Some(state) = cx.partitions.get(search.partition).filter(|state| !state.lifecycle().is_leaving()) else {
        return finish(cx.env, &search, Err(ReadError::UnknownPartition));
    };
    if state.lifecycle().is_quarantined() {
        return finish(cx.env, &search, Err(ReadError::Damaged));
    }
    if !state.replica().is_leader() {
        return finish(cx.env, &search, Err(ReadError::NotLeader));
    }
    if cx.ops.is_closed_to_readers(search.partition) {
        return parked.park(cx.partitions, search.partition, Parked::Search(search));
    }
    // A truncation may have removed some of the data that the search is waiting for.
    if state.positions().written().offset < search.until.min(state.high_watermark()) {
        if let Some(error) = state.unwritten().error() {
            return finish(cx.env, &search, Err(error.into()));
        }
        parked.park(cx.partitions, search.partition, Parked::Search(search));
        return cx.writeback.expedite(cx.partitions, search.partition);
    }
    // If the generation has changed, compaction has replaced segments, and may have merged searched ones with others. Start
    // again.
    let from = if search.generation == state.generation() { search.from } else { Offset(0) };
    let search = Search { from, generation: state.generation(), ..search };
    let Some(segment) = next_segment(state, &search) else {
        return finish(cx.env, &search, if search.is_until_known { Ok(None) } else { Err(ReadError::OffsetNotAvailable) });
    };
    let key = FileKey::of(search.partition, segment);
    if let Some(file) = cx.segments.lease_or_open(cx.env, cx.partitions, key, Waiter::Search(search)) {
        scan_segment(cx, search, key, file);
    }
}

pub fn scan_segment(cx: &mut Context<'_>, search: Search, key: FileKey, file: FileId) {
    let Some(segment) = written_part(cx.partitions, key) else {
        cx.segments.release(key);
        return finish(cx.env, &search, Err(ReadError::UnknownPartition));
    };
    let state = cx.partitions.live(key.partition);
    let wanted = SearchTarget { timestamp: search.timestamp, log_start: state.log_start(), limit: readable_end(state) };
    let SearchTarget { timestamp, log_start, .. } = wanted;
    // A partial index is never sufficient, because the timestamps in the unindexed part are unknown.
    let lookup = cx.segments.indexes.lookup(
        cx.env,
        cx.partitions,
        key,
        segment,
        |_| false,
        move |index| start_at_timestamp(index, segment, timestamp, log_start),
    );
    let (files, is_on_thread) = (cx.env.files(), Rc::clone(&cx.env.is_search_on_thread));
    cx.env.spawn(async move {
        let scan = async |start| find_in_segment(&files, &is_on_thread, file, segment, start, wanted).await;
        let (result, index) = lookup.run(&files, file, segment, scan).await;
        TaskResult::Read(ReadTaskResult::Searched { key, search, index, result })
    });
}

pub fn on_segment_scanned(
    cx: &mut Context<'_>,
    parked: &mut ParkedRequests,
    key: FileKey,
    search: Search,
    index: Option<OffsetIndex>,
    result: Result<Option<TimestampMatch>, ReadError>,
) {
    cx.segments.release(key);
    cx.segments.indexes.put(cx.partitions, key, index);
    if let Err(error) = &result {
        crate::storage::repair::on_read_error(cx.env, key.partition, key.base, error);
    }
    let log_start = cx.partitions.get(key.partition).map_or(Offset(0), |state| state.log_start());
    match result {
        Ok(None) => advance(cx, parked, Search { from: key.base + 1, ..search }),
        // The log start has moved past the match in the meantime.
        Ok(Some(found)) if found.offset < log_start => advance(cx, parked, search),
        result => finish(cx.env, &search, result),
    }
}

pub fn finish(env: &mut Environment, search: &Search, result: Result<Option<TimestampMatch>, ReadError>) {
    env.events.push(Event::TimestampFound { partition: search.partition, request_id: search.request_id, result });
}

/// The end of the searchable range: data that is both committed and written to the segments.
fn readable_end(state: &Partition) -> Offset {
    state.high_watermark().min(state.positions().written().offset)
}

fn next_segment<'a>(state: &'a Partition, search: &Search) -> Option<&'a Segment> {
    let first = state.segments().index_of(state.log_start())?;
    let end = readable_end(state);
    let in_range = state.segments()[first..].iter().take_while(|segment| segment.base < end);
    let mut candidates = in_range.filter(|segment| segment.size > 0 && segment.max_timestamp >= search.timestamp);
    candidates.find(|segment| segment.base >= search.from)
}

async fn find_in_segment(
    files: &Files,
    is_on_thread: &Cell<bool>,
    file: FileId,
    segment: SegmentFile,
    mut start: WalkStart,
    wanted: SearchTarget,
) -> Result<Option<TimestampMatch>, ReadError> {
    while let Some((header, position)) = find_batch(files, file, segment, start, wanted).await? {
        let size = header.size as usize;
        let buffer = AlignedBuffer::new(size);
        let count = files.read(file, position.0, buffer.io_slice(0, size)).await?;
        let bytes = &buffer.bytes()[..count];
        if !walk::is_batch_valid(bytes, &header) {
            return Err(ReadError::Corrupt { offset: header.base(), segment: segment.base, position });
        }
        let found = find_record(files, is_on_thread, bytes, &header, wanted).await;
        if found.is_some() {
            return Ok(found);
        }
        start = WalkStart { position: position + size as u64, offset: header.next(), is_exact: false };
    }
    Ok(None)
}

/// The first batch whose header indicates a matching record.
async fn find_batch(
    files: &Files,
    file: FileId,
    segment: SegmentFile,
    start: WalkStart,
    SearchTarget { timestamp, log_start, limit }: SearchTarget,
) -> Result<Option<(BatchHeader, FilePosition)>, ReadError> {
    let mut found = None;
    walk::headers_of(files, file, segment, start, |header, position| {
        let next = header.next();
        if next > limit {
            return false;
        }
        if header.max_timestamp >= timestamp && next > log_start && !header.attributes.is_control() {
            found = Some((*header, position));
        }
        found.is_none()
    })
    .await?;
    Ok(found)
}

/// The first matching record of the batch. Falls back to the batch's start if its records cannot be decoded or are older
/// than its header claims. Returns `None` if the matching records are below the log start, or compaction removed them.
async fn find_record(
    files: &Files,
    is_on_thread: &Cell<bool>,
    bytes: &[u8],
    header: &BatchHeader,
    SearchTarget { timestamp, log_start, .. }: SearchTarget,
) -> Option<TimestampMatch> {
    let found = |offset, timestamp| Some(TimestampMatch { offset, timestamp, leader_epoch: header.leader_epoch });
    let base = header.base();
    let fallback = found(base.max(log_start), header.max_timestamp);
    if header.records_count == 0 {
        return None;
    }
    if header.attributes.is_log_append_time() && header.has_all_records() {
        return fallback;
    }
    let is_match = move |record: &RecordSummary| record.timestamp >= timestamp && record.offset as u64 >= log_start.0;
    let mut result = RecordScanner::inline(bytes, INLINE_SIZE_MAX).and_then(|mut scanner| scanner.find(is_match));
    if result.as_ref().is_err_and(RecordError::is_too_large) {
        // The batch is too large to decompress on the store's own thread. Only one search at a time may use another thread.
        while is_on_thread.replace(true) {
            files.pause().await;
        }
        let batch: Arc<[u8]> = bytes.into();
        result = files.compute(move || RecordScanner::new(&batch, DECOMPRESSED_SIZE_MAX)?.find(is_match)).await;
        is_on_thread.set(false);
    }
    match result {
        Ok(Some(record)) => found(Offset(record.offset as u64), record.timestamp),
        Ok(None) if base < log_start || !header.has_all_records() => None,
        _ => fallback,
    }
}
