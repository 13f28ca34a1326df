//! Applies the records of one partition to a view. A *view* is the node's copy in memory of a topic, with the latest record of
//! each key (its *row*). Clients' tables are served from it. The thread that opened the view has one `ViewWriter` for each
//! partition, and no other thread adds records.
//!
//! The view stores the offset that it needs next, and the records at that offset can come from two places. Say the view needs
//! offset 700, the partition ends at 1000, and only the batches from 900 on are still in memory:
//!
//! 1. `drive` finds no batch at 700, and returns `Driving::Read`.
//! 2. ts/gateway/tables/view.ts then *scans* 700 to 1000: it reads the log, and may use the key index (the list of where each
//!    key's records are) to leave out replaced records. The scan calls `on_scanned` and `apply`.
//! 3. When offset 1000 is written, `drive` finds its batch in memory, and calls `apply` itself.
//!
//! So every record goes through `apply`, which also evicts rows if the node's views have outgrown their memory.
//!
//! A `Walk` is an iteration over the records of some batches that can pause. It pauses when its `budget` of work is spent, so
//! that the thread can serve its sockets.

use super::views::SharedView;
use crate::push::feed::{Begun, Driving};
use crate::push::hub::Hub;
use crate::push::payload::Payload;
use crate::push::walk::{Input, Step, Walk};
use crate::storage::types::Offset;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Writes the records of one partition to one view.
#[derive(Clone)]
pub struct ViewWriter {
    pub(super) view: Arc<SharedView>,
    pub(super) partition: u32,
    /// The state that all threads share, which includes the registry of views and the counters for metrics.
    pub(super) hub: Arc<Hub>,
    /// The most bytes that all views of the node may take together.
    pub(super) memory_size: usize,
}

impl ViewWriter {
    /// Returns the offset to read next, or `None` if the view wants no records at present.
    pub fn next(&self) -> Option<Offset> {
        self.view.with(|view| view.next(self.partition))
    }

    /// Called for each read of a scan. The read may have left out records that others below `until` replace, so the view is not
    /// current before it gets there. Compaction has removed tombstones below `purged_below`.
    pub fn on_scanned(&self, until: Offset, purged_below: Offset) {
        self.view.with(|view| view.on_scanned(self.partition, until, purged_below));
    }

    /// Called when the leader's log starts at `log_start`, and has no batches below `next`. The view removes its rows below
    /// `log_start`, and continues at `next`.
    pub fn skip_to(&self, log_start: Offset, next: Offset) {
        self.view.with(|view| {
            view.trim(vec![(self.partition, log_start)]);
            view.advance_to(self.partition, next);
        });
    }

    /// Applies the walk's next records to the view, and then evicts rows from any view if the node's views are too large.
    pub fn apply(&self, walk: &mut Walk, input: Input, budget: &mut usize) -> Step {
        let step = self.view.with(|view| view.apply(self.partition, walk, input, budget));
        self.hub.scanned_size.fetch_add(walk.take_decoded_size(), Relaxed);
        self.hub.evicted_size.fetch_add(self.hub.views.make_room(self.memory_size), Relaxed);
        step
    }

    /// Applies records below `end` until `budget` is spent, and returns what the caller must do next. `read` finds the batches at
    /// an offset in memory. `begun` keeps a paused walk and a copy of its batches between calls.
    pub fn drive(
        &self,
        begun: &mut Option<Begun>,
        end: Offset,
        budget: &mut usize,
        read: impl FnOnce(Offset) -> Option<Rc<Payload>>,
    ) -> Driving {
        let Some(next) = self.next().filter(|next| *next < end) else { return Driving::Wait };
        let begun_or_read = begun.take().filter(|(walk, _)| walk.next() == next).or_else(|| {
            let payload = read(next)?;
            Some((Walk::new(next..payload.next), Arc::new(payload.to_vec())))
        });
        let Some((mut walk, batches)) = begun_or_read else { return Driving::Read };
        let step = self.apply(&mut walk, Input { batches: &batches, decompressed: None }, budget);
        Driving::after(step, (walk, batches), next..end, begun)
    }
}
