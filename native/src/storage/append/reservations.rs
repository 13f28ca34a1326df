//! Rolls segments and preallocates their disk space, so that an append that has an offset cannot fail on a full disk.

use super::Context;
use crate::io::{LARGE_PAGE_SIZE, Op, OpenMode};
use crate::storage::TaskResult;
use crate::storage::environment::Environment;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::segment::Segment;
use crate::storage::types::{FilePosition, Offset};
use std::collections::VecDeque;

/// Minimum preallocation step. Each step is as large as the segment already is, between this value and `reserve_size_max`.
const RESERVE_MIN: u64 = 64 << 10;
const RESERVATIONS_MAX: usize = 64;

/// Segment preallocations that are queued, and the number in flight.
#[derive(Default)]
pub struct Reservations {
    waiting: VecDeque<(u32, Offset, FilePosition)>,
    in_flight: usize,
}

impl Reservations {
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.in_flight == 0
    }

    /// Rolls a new segment or preallocates more of the active one. The partition's appends wait until that is done.
    pub fn prepare_space(&mut self, cx: &mut Context<'_>, handle: u32, roll: Option<Offset>, until: FilePosition) {
        let now_ms = cx.env.now.monotonic_ms;
        let step_max = step_max(cx.env);
        let state = cx.partitions.live(handle);
        if state.segments().is_reserving() {
            return;
        }
        if let Some(base) = roll {
            let sealed = state.segments().last().map(|segment| FileKey::of(handle, segment));
            if let Some(key) = sealed {
                cx.segments.indexes.save(cx.env, cx.partitions, key);
            }
            cx.partitions.live(handle).log_mut().roll(base, now_ms);
            cx.checkpointer.note_roll();
        }
        let state = cx.partitions.live(handle);
        let active = *state.segments().last().expect("there must be an active segment after a roll");
        let end = reserve_end(&active, until, step_max, state.config().segment_size_max);
        self.reserve(cx, handle, active.base, end);
    }

    /// Preallocates early, so that the next batch does not have to wait.
    pub fn reserve_ahead(&mut self, cx: &mut Context<'_>, handle: u32) {
        let step_max = step_max(cx.env);
        let state = cx.partitions.live(handle);
        let active = *state.segments().last().expect("there must be an active segment after an append");
        let left = state.segments().reserved() - active.end();
        let is_low = active.size >= RESERVE_MIN && left < active.size.min(step_max) / 4;
        let end = reserve_end(&active, active.end(), step_max, state.config().segment_size_max);
        if is_low && !state.segments().is_reserving() && end > state.segments().reserved() {
            self.reserve(cx, handle, active.base, end);
        }
    }

    pub fn reserve(&mut self, cx: &mut Context<'_>, handle: u32, base: Offset, end: FilePosition) {
        cx.partitions.live(handle).log_mut().begin_reserving();
        self.waiting.push_back((handle, base, end));
        self.start_queued(cx);
    }

    /// Starts queued preallocations. Each holds a file open, so only a few run at once. Otherwise ten thousand partitions
    /// starting together would need as many file descriptors.
    pub fn start_queued(&mut self, cx: &mut Context<'_>) {
        if cx.segments.is_out_of_files(cx.env) {
            return;
        }
        while self.in_flight < RESERVATIONS_MAX {
            let Some((handle, base, end)) = self.waiting.pop_front() else { return };
            self.in_flight += 1;
            start_reservation(cx, handle, base, end);
        }
    }

    pub fn on_finished(&mut self, cx: &mut Context<'_>) {
        assert!(self.in_flight > 0, "no preallocation is in flight");
        self.in_flight -= 1;
        self.start_queued(cx);
    }
}

fn step_max(env: &Environment) -> u64 {
    if env.is_disk_full { RESERVE_MIN } else { env.config.reserve_size_max }
}

fn start_reservation(cx: &mut Context<'_>, handle: u32, base: Offset, end: FilePosition) {
    let state = cx.partitions.live(handle);
    let position = state.segments().reserved();
    let path_id = state.id();
    let key = FileKey::appended(handle, base);
    let path = cx.env.paths.log(&path_id, key.name());
    let open = cx.segments.lease(key);
    let files = cx.env.files();
    cx.env.spawn(async move {
        let opened = match open {
            Some(_) => None,
            None => match files.open(&path, OpenMode::Write).await {
                Ok(file) => Some(file),
                Err(error) => return TaskResult::SpacePrepared { partition: handle, base, opened: None, result: Err(error) },
            },
        };
        let file = open.or(opened).expect("the file was either already open or just opened");
        let reserved = files.call(Op::Allocate { file, position: position.0, size: end - position }).await;
        // `opened` is set whether the file came from the cache of open files or was opened here. `AppendPath::space_prepared`
        // tells the two cases apart, and adds a new file to the cache.
        TaskResult::SpacePrepared { partition: handle, base, opened: Some(file), result: reserved.map(|_| end) }
    });
}

/// The position up to which to preallocate: about one step beyond `until`. It stops at the segment's size limit, unless `until`
/// itself lies beyond that.
fn reserve_end(active: &Segment, until: FilePosition, step_max: u64, segment_size_max: u64) -> FilePosition {
    let step = active.size.clamp(RESERVE_MIN, step_max);
    // Each preallocation may be a separate extent on disk, and ext4 reads a huge page that spans two extents block by block.
    let unit = if step >= LARGE_PAGE_SIZE as u64 { LARGE_PAGE_SIZE as u64 } else { RESERVE_MIN };
    let wanted = (until.max(active.end()) + step).align_up(RESERVE_MIN).align_down(unit);
    wanted.min(FilePosition(segment_size_max).align_up(RESERVE_MIN)).max(until.align_up(4096))
}
