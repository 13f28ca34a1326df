//! Deletes the old segment files after compaction has swapped new ones into the log. A replaced file stays while either copy of
//! the checkpoint record lists it, because recovery would need it. It also stays while it is being read, and for
//! `file.delete.delay.ms`, so that a response that was half sent at the swap can continue from the same bytes.

use crate::storage::TaskResult;
use crate::storage::log::compaction::ReplacedSegment;
use crate::storage::log::open_files::FileKey;
use crate::storage::partition_files::unlink_and_truncate;
use crate::storage::partition_ops::Context;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// How long to wait before looking again at a file that is due but still needed.
const RETRY_MS: u64 = 100;

#[derive(Default)]
pub struct ReplacedFiles {
    /// The partitions that may have replaced segments.
    handles: BTreeSet<u32>,
    due_ms: Option<u64>,
}

impl ReplacedFiles {
    pub fn add(&mut self, handle: u32, due_ms: u64) {
        self.handles.insert(handle);
        self.due_ms = Some(self.due_ms.map_or(due_ms, |known| known.min(due_ms)));
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        self.due_ms
    }

    pub fn advance(&mut self, cx: &mut Context<'_>) {
        if self.due_ms.is_some_and(|due_ms| due_ms <= cx.env.now.monotonic_ms) {
            self.visit(cx);
        }
    }

    pub fn visit(&mut self, cx: &mut Context<'_>) {
        let now_ms = cx.env.now.monotonic_ms;
        self.due_ms = None;
        if cx.env.offline.is_some() {
            return;
        }
        for handle in std::mem::take(&mut self.handles) {
            if cx.partitions.get(handle).is_none_or(|state| state.lifecycle().is_leaving()) {
                continue;
            }
            remove_due(cx, handle, now_ms);
            let first_ms = cx.partitions.live(handle).compaction().replaced.iter().map(|replaced| replaced.keep_until_ms).min();
            first_ms.into_iter().for_each(|first_ms| self.add(handle, first_ms.max(now_ms + RETRY_MS)));
        }
    }
}

/// Deletes the partition's replaced files without their delay, for an operation that waits for it. Returns true once none is
/// left.
pub fn remove_replaced_now(cx: &mut Context<'_>, handle: u32) -> bool {
    remove_due(cx, handle, u64::MAX);
    cx.partitions.live(handle).compaction().replaced.is_empty()
}

fn remove_due(cx: &mut Context<'_>, handle: u32, now_ms: u64) {
    let state = cx.partitions.live(handle);
    // A segment's index may still be on its way to the file.
    if state.is_writing_index() {
        return;
    }
    let (id, mut paths) = (state.id(), Vec::new());
    for replaced in state.compaction().replaced.clone() {
        let key = FileKey::of(handle, &replaced.segment);
        if replaced.keep_until_ms > now_ms || !try_free(cx, key, &replaced) {
            continue;
        }
        cx.segments.indexes.remove(key);
        cx.reads.forget_segment(key);
        cx.segments.close(cx.env, key);
        cx.partitions.live(handle).log_mut().forget_replaced(key.name());
        paths.extend([cx.env.paths.log(&id, key.name()), cx.env.paths.index(&id, key.name())]);
    }
    if !paths.is_empty() {
        unlink(cx, handle, paths);
    }
}

/// Whether nothing needs the file any more. If a checkpoint record still lists it, this requests another checkpoint. If
/// connections hold ranges of it for `sendfile`, this asks them to release those.
fn try_free(cx: &mut Context<'_>, key: FileKey, replaced: &ReplacedSegment) -> bool {
    if cx.env.counters.checkpoints < replaced.unreferenced_after {
        if !cx.checkpointer.is_running() {
            cx.checkpointer.request();
        }
        return false;
    }
    !cx.reads.recall_regions(cx.env, key.partition, Some(key)) && !cx.segments.is_in_use(key)
}

pub fn unlink(cx: &mut Context<'_>, handle: u32, paths: Vec<PathBuf>) {
    if let Some(state) = cx.partitions.get_mut(handle) {
        state.log_mut().begin_unlinking();
    }
    let files = cx.env.files();
    cx.env.spawn(async move {
        TaskResult::Removed { partition: handle, result: unlink_and_truncate(&files, paths, None, None).await }
    });
}
