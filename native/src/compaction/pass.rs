//! Runs one compaction pass over the closed segments that the store has listed in a `CleaningPlan`. A thread of the cleaner's
//! pool calls `clean` (binding/cleaner.rs).
//!
//! The pass first finds the last record of each key in the part of the log that is not yet compacted (`survey.rs`). That step
//! ends early if its memory is full. The pass then copies each segment up to that point, without the obsolete records
//! (`filter.rs`), and merges small neighbors into one file (`output.rs`). The store later swaps the new files into the log.

use super::filter::{Filter, Filtered};
use super::input::{Disk, ReadBuffers, SegmentReader};
use super::output::Group;
use super::survey::Survey;
use super::transactions::Aborted;
use super::{CleanError, CleanOptions, Cleaned, Proceed};
use crate::io::AlignedBuffer;
use crate::io::disk::task::Files;
use crate::storage::cleaning::{CleaningPlan, CleaningResult, PendingRemoval, PlannedSegment, Replacement};
use crate::storage::types::Offset;

/// The most aborted transactions that one pass loads, which bounds the memory for their list. If the log has more, the pass ends
/// where the first one that was left out begins.
const ABORTED_MAX: usize = 1 << 17;

/// Writes and syncs the segments that replace the plan's. It changes no existing file.
///
/// # Errors
/// After any error, the store deletes the files that were written.
pub async fn clean(
    files: &Files,
    plan: &CleaningPlan,
    options: &CleanOptions,
    proceed: &mut dyn FnMut(u64) -> bool,
) -> Result<Cleaned, CleanError> {
    let aborted = Aborted::of(&plan.aborted.run(files, ABORTED_MAX).await?);
    clean_with(files, plan, &aborted, options, proceed).await
}

/// Like `clean`, with the aborted transactions already looked up.
///
/// # Errors
/// As for `clean`.
pub async fn clean_with(
    files: &Files,
    plan: &CleaningPlan,
    aborted: &Aborted,
    options: &CleanOptions,
    proceed: Proceed<'_>,
) -> Result<Cleaned, CleanError> {
    let mut disk = Disk::new(files, proceed);
    let result = run(&mut disk, plan, aborted, options).await;
    disk.close_all().await;
    Ok(Cleaned { result: result?, stats: disk.stats })
}

fn dirty_start(plan: &CleaningPlan) -> Offset {
    plan.first_dirty.max(plan.log_start).min(plan.end)
}

async fn run(
    disk: &mut Disk<'_>,
    plan: &CleaningPlan,
    aborted: &Aborted,
    options: &CleanOptions,
) -> Result<CleaningResult, CleanError> {
    let input_size: u64 = plan.segments.iter().map(|segment| segment.size).sum();
    let chunk_size = input_size.min(options.chunk_size as u64) as usize;
    let mut buffers = ReadBuffers::new(chunk_size, plan.batch_size_max);
    let survey = Survey::run(disk, &mut buffers, plan, dirty_start(plan).0 as i64, aborted, options).await?;
    let surveyed_to = Offset(survey.offsets.end as u64);

    let mut rewrite = Rewrite { plan, filter: Filter::new(plan, &survey, aborted), buffers, replacements: Vec::new() };
    let segments = &plan.segments[..plan.segments.partition_point(|segment| segment.base < surveyed_to)];
    let stopped_at = rewrite.run(disk, segments, &mut AlignedBuffer::new(chunk_size), options.output_size_max).await?;
    let Rewrite { filter, replacements, .. } = rewrite;
    if !replacements.is_empty() {
        disk.files.sync_directory(&plan.directory).await?;
    }

    disk.stats.removed_records = filter.removed_records;
    let deletions = filter.deletions();
    let next_removal = match stopped_at {
        // The pass ran out of disk space within the part that earlier passes had compacted. The rest of that part may hold
        // expired tombstones, so another pass is due now.
        Some(offset) if offset < plan.first_dirty => Some(PendingRemoval {
            offset: deletions.next_removal.as_ref().map_or(offset, |next| next.offset),
            at_ms: plan.wall_ms,
        }),
        _ => deletions.next_removal,
    };
    let cleaned_to = stopped_at.unwrap_or(surveyed_to).max(plan.first_dirty);
    Ok(CleaningResult { cleaned_to, surveyed_to, replacements, removed_below: deletions.removed_below, next_removal })
}

struct Rewrite<'a> {
    plan: &'a CleaningPlan,
    filter: Filter<'a>,
    buffers: ReadBuffers,
    replacements: Vec<Replacement>,
}

impl Rewrite<'_> {
    /// Returns the offset at which it stopped for lack of disk space, if it did. It stops only when there is something to swap
    /// in, which frees space for the next pass.
    async fn run(
        &mut self,
        disk: &mut Disk<'_>,
        mut segments: &[PlannedSegment],
        buffer: &mut AlignedBuffer,
        mut space: u64,
    ) -> Result<Option<Offset>, CleanError> {
        while let Some(mut segment) = segments.split_off_first() {
            // A group is a run of neighboring segments that become one file.
            let mut group = Group::new(self.plan, segment, buffer, space);
            let may_stop = loop {
                // `may_stop` says that this segment may be the last of the pass: either none follows, or the output so far, this
                // segment and the next together might not fit in `space`, the disk bytes left (`may_crowd_out`). It must be
                // decided before the copy, because it changes how the segment's last batch is filtered.
                let may_stop = segments.first().is_none_or(|next| group.may_crowd_out(next));
                self.copy(disk, segment, &mut group, may_stop).await?;
                let Some(next) = segments.first().filter(|next| group.wants(next)) else { break may_stop };
                group.extend(disk, next).await?;
                (segment, segments) = (next, &segments[1..]);
            };
            if let Some(replacement) = group.finish(disk).await? {
                space -= replacement.size;
                self.replacements.push(replacement);
            }
            // The pass may stop only after a segment that was copied with `may_stop`.
            if may_stop && !self.replacements.is_empty() && segments.first().is_some_and(|next| next.size > space) {
                return Ok(Some(segment.next));
            }
        }
        Ok(None)
    }

    async fn copy(
        &mut self,
        disk: &mut Disk<'_>,
        segment: &PlannedSegment,
        group: &mut Group<'_>,
        may_stop: bool,
    ) -> Result<(), CleanError> {
        let mut reader = SegmentReader::open(disk, segment, &mut self.buffers).await?;
        while let Some(batch) = reader.next(disk).await? {
            // The filter normally drops a batch whose records are all obsolete. If the pass may end with this batch, it keeps the
            // empty header, so that followers still learn at which offset the compacted range ends.
            let is_last = may_stop && batch.place.position + batch.bytes.len() as u64 == segment.size;
            match self.filter.apply(&batch, is_last)? {
                Filtered::Unchanged => group.push(disk, batch.bytes, batch.place).await?,
                Filtered::Removed => group.mark_changed(disk).await?,
                Filtered::Rewritten(bytes) => {
                    group.mark_changed(disk).await?;
                    group.push(disk, bytes, batch.place).await?;
                }
            }
        }
        reader.close(disk).await
    }
}
