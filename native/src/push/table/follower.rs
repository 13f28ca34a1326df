//! Applies the records of one partition to a view, on the view's host thread. (This is not a follower replica in Kafka's sense.)
//!
//! The view stores the offset that it needs next. If the batch at that offset is still in memory, `drive` applies it. Otherwise
//! `drive` asks for a read, and ts/gateway/tables/view.ts scans the key index and the log. Both paths end in `apply`, which also
//! evicts rows if the node's views have outgrown their memory.

use super::views::SharedView;
use crate::push::feed::{Begun, Driving};
use crate::push::hub::Hub;
use crate::push::payload::Payload;
use crate::push::walk::{Input, Step, Walk};
use crate::storage::types::Offset;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

#[derive(Clone)]
pub struct Follower {
    pub(super) view: Arc<SharedView>,
    pub(super) partition: u32,
    pub(super) hub: Arc<Hub>,
    pub(super) memory_size: usize,
}

impl Follower {
    /// The offset to read next, or `None` if the view wants no records at present.
    pub fn next(&self) -> Option<Offset> {
        self.view.with(|view| view.next(self.partition))
    }

    /// See `View::on_scanned`.
    pub fn on_scanned(&self, until: Offset, purged_below: Offset) {
        self.view.with(|view| view.on_scanned(self.partition, until, purged_below));
    }

    /// The leader's log starts at `log_start`, and has no batches below `next`.
    pub fn skip_to(&self, log_start: Offset, next: Offset) {
        self.view.with(|view| {
            view.trim(vec![(self.partition, log_start)]);
            view.advance_to(self.partition, next);
        });
    }

    pub fn apply(&self, walk: &mut Walk, input: Input, budget: &mut usize) -> Step {
        let step = self.view.with(|view| view.apply(self.partition, walk, input, budget));
        self.hub.scanned_size.fetch_add(walk.take_decoded_size(), Relaxed);
        self.hub.evicted_size.fetch_add(self.hub.views.make_room(self.memory_size), Relaxed);
        step
    }

    /// Applies records below `end` until `budget` is spent. `read` finds the batches at an offset in memory, and `begun` keeps
    /// a copy of them between calls.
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
