//! The store's side of log compaction: hands out cleaning plans, swaps their results in and deletes the replaced files. The
//! cleaner itself runs on another thread and sees only files (durability.md rules 37 to 41).
//!
//! ```text
//!   plan ─► the cleaner writes and syncs files of a new generation ─► swap, in memory ─► both checkpoint copies list the
//!   new files ─► the replaced files are deleted
//! ```
//! A swap changes no offset and no latest value, so it needs no journal entry and holds up no append. After a crash the
//! checkpoint lists either the old segments or the new ones, and recovery deletes the others.
//!
//! A *plan* lists the closed segments that one compaction pass may replace. Its *generation* is a rising number that goes into
//! the names of the new files, so that they can exist beside the old ones. The *swap* puts them into the partition's list of
//! segments. The checkpoint record is kept in two copies, and recovery may use either.

mod plan;
mod replaced;
mod survey;

pub use crate::storage::log::compaction::{CleaningResult, CompactionConfig, Replacement};
pub use crate::storage::types::partition_record::PendingRemoval;
pub use plan::{CleaningPlan, DirtyLog, PlannedSegment};
pub(super) use replaced::{remove_replaced_now, unlink};

use super::log::open_files::FileKey;
use super::log::partition::Partition;
use super::log::segment::Segment;
use super::partition_ops::Context;
use super::replica::Role;
use super::types::{Generation, Offset};
use replaced::ReplacedFiles;

/// Replaces a longer `file.delete.delay.ms` on a full disk.
const FULL_DISK_DELETE_DELAY_MS: u64 = 1000;

#[derive(Default)]
pub(super) struct Cleaning {
    /// The generation of the latest plan. One counter serves the shard, so that a pass that outlives its partition cannot
    /// write to the files of a new replica in the same directory.
    last_generation: Generation,
    replaced: ReplacedFiles,
}

impl Cleaning {
    /// See `Store::plan_cleaning`.
    pub fn plan(&mut self, cx: &mut Context<'_>, handle: u32) -> Option<CleaningPlan> {
        let state = cx.partitions.get_mut(handle).filter(|state| cx.env.offline.is_none() && !state.lifecycle().is_paused())?;
        let config = config_of(state).filter(|_| state.compaction().planned.is_none())?;
        let cleanable = survey::cleanable(state, &config, cx.env.expiry_ms());
        let end = cleanable.last()?.1;
        // An empty segment may have no file. The one before it takes over its range.
        let filled: Vec<&Segment> = cleanable.iter().map(|(segment, _)| segment).filter(|segment| segment.size > 0).collect();
        let nexts = filled.iter().skip(1).map(|segment| segment.base).chain([end]);
        let planned = |(segment, next): (&&Segment, Offset)| {
            let Segment { base, size, max_timestamp, .. } = **segment;
            PlannedSegment { path: cx.env.paths.log(&state.id(), segment.name()), base, next, size, max_timestamp }
        };
        let segments = Some(filled.iter().zip(nexts).map(planned).collect::<Vec<_>>()).filter(|segments| !segments.is_empty())?;
        self.last_generation = self.last_generation.max(state.compaction().progress.generation).next();
        state.log_mut().begin_cleaning(self.last_generation);
        Some(CleaningPlan {
            directory: cx.env.paths.partition(&state.id()),
            generation: self.last_generation,
            segments,
            log_start: state.log_start(),
            first_dirty: survey::first_dirty(state),
            end,
            removable_below: state.replica().held_by_all(),
            last_batches: state.producers().last_batches().collect(),
            aborted: state.producers().transactions.aborted.lookup(cx.env.paths.partition(&state.id()), state.log_start(), end),
            config,
            segment_size_max: state.config().segment_size_max,
            batch_size_max: cx.appends.batch_size_max,
            index_interval: state.config().index_interval,
            wall_ms: cx.env.now.wall_ms,
        })
    }

    /// See `Store::swap_cleaned`.
    pub fn swap(&mut self, cx: &mut Context<'_>, handle: u32, plan: &CleaningPlan, result: &CleaningResult) -> bool {
        let is_valid = cx.env.offline.is_none() && cx.partitions.get(handle).is_some_and(|state| is_current(state, plan, result));
        if !is_valid {
            discard(cx, handle, plan);
            return false;
        }
        check_result(plan, result);
        let unreferenced_after = cx.checkpointer.count_when_recorded_twice(cx.env);
        let delay_max_ms = if cx.env.is_disk_full { FULL_DISK_DELETE_DELAY_MS } else { u64::MAX };
        let keep_until_ms = cx.env.now.monotonic_ms.saturating_add(plan.config.file_delete_delay_ms.min(delay_max_ms));
        cx.partitions.live(handle).log_mut().swap_cleaned(result, unreferenced_after, keep_until_ms);
        cx.checkpointer.note_change();
        self.replaced.add(handle, keep_until_ms);
        true
    }

    /// Deletes the replaced files that are due.
    pub fn advance(&mut self, cx: &mut Context<'_>) {
        self.replaced.advance(cx);
    }

    pub fn on_checkpoint_written(&mut self, cx: &mut Context<'_>) {
        self.replaced.visit(cx);
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        self.replaced.deadline_ms()
    }
}

/// The partition's compaction settings, if it may be cleaned.
fn config_of(state: &Partition) -> Option<CompactionConfig> {
    state.compaction().config.filter(|_| {
        state.lifecycle().is_resident() && !state.lifecycle().is_quarantined() && state.replica().role() != Role::None
    })
}

/// See `Store::dirty_logs`.
pub(super) fn dirty_logs(cx: &mut Context<'_>) -> Vec<DirtyLog> {
    let compacted = cx.partitions.iter().filter_map(|(handle, state)| Some((handle, config_of(state)?)));
    let compacted: Vec<(u32, CompactionConfig)> = compacted.filter(|_| cx.env.offline.is_none()).collect();
    let now = cx.env.now;
    let survey = |(handle, config): (u32, CompactionConfig)| {
        roll_if_old(cx, handle);
        let state = cx.partitions.live(handle);
        if state.recovery().checkpointed().segment < state.positions().durable().segment {
            cx.checkpointer.request();
        }
        survey::dirty_log(handle, state, &config, cx.env.expiry_ms(), now.monotonic_ms)
    };
    compacted.into_iter().map(survey).collect()
}

/// Closes the active segment of an idle partition once it has reached its maximum age. In a busy one, the next append does.
fn roll_if_old(cx: &mut Context<'_>, handle: u32) {
    let now_ms = cx.env.now.monotonic_ms;
    let state = cx.partitions.live(handle);
    let is_old = |active: &&Segment| active.size > 0 && active.age_ms(now_ms) >= state.segment_age_max_ms();
    let is_at_rest = state.is_idle() && !state.must_queue();
    let Some(key) = state.segments().last().filter(is_old).filter(|_| is_at_rest).map(|active| FileKey::of(handle, active))
    else {
        return;
    };
    cx.segments.indexes.save(cx.env, cx.partitions, key);
    cx.partitions.live(handle).log_mut().close_active_segment(now_ms);
}

/// Whether the log is still the one that the plan describes, and every replica still holds what the pass removed for good.
fn is_current(state: &Partition, plan: &CleaningPlan, result: &CleaningResult) -> bool {
    let has_segments =
        state.segments().first().zip(plan.segments.first()).is_some_and(|(first, planned)| first.base <= planned.base);
    state.compaction().planned == Some((plan.generation, state.recovery().truncation_count()))
        && config_of(state).is_some()
        && !state.replica().is_truncating()
        && has_segments
        && result.removed_below <= state.replica().held_by_all()
}

fn check_result(plan: &CleaningPlan, result: &CleaningResult) {
    assert!(result.cleaned_to <= plan.end && result.removed_below <= plan.removable_below, "{result:?} exceeds its plan");
    assert!(result.replacements.is_sorted_by(|a, b| a.next <= b.base), "replacements must ascend without overlapping");
    for Replacement { base, next, .. } in &result.replacements {
        let has_base = plan.segments.binary_search_by_key(base, |segment| segment.base).is_ok();
        let has_next = plan.segments.binary_search_by_key(next, |segment| segment.next).is_ok();
        assert!(base < next && has_base && has_next, "the replacement of {base}..{next} does not match planned segments");
    }
}

/// See `Store::discard_cleaning`.
pub(super) fn discard(cx: &mut Context<'_>, handle: u32, plan: &CleaningPlan) {
    if let Some(state) = cx.partitions.get_mut(handle) {
        state.log_mut().abandon_cleaning(plan.generation);
    }
    if cx.env.offline.is_none() {
        let outputs = plan.segments.iter().flat_map(|segment| [plan.log_path(segment.base), plan.index_path(segment.base)]);
        unlink(cx, handle, outputs.collect());
    }
}
