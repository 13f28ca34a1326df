//! The ways from the connections of this thread to the logs of all threads, and back.

use super::asked::asker_of;
use super::mailbox::{Mailbox, Told};
use super::steps::{Sent, Steps};
use crate::codec::masked::Masked;
use crate::io::prefetch;
use crate::ring::layout::payload_size_max;
use crate::ring::{Claim, RingWriter};
use crate::store::flags_of_lead;
use std::sync::Arc;

/// To the shard and the connections of one thread.
pub struct Link {
    /// Into the shard. JavaScript of this thread writes into it as well, and the two take turns.
    ring: RingWriter,
    pub(super) steps: Steps,
    mailbox: Arc<Mailbox>,
    /// What the connections there are told next.
    told: Vec<Told>,
    /// The shard sleeps, and has batches to read.
    is_awaited: bool,
    /// A batch that no ring takes is on its way there from JavaScript, which alone knows who may overtake it.
    is_held: bool,
}

impl Link {
    #[must_use]
    pub fn new(ring: RingWriter, mailbox: Arc<Mailbox>) -> Self {
        Self { ring, steps: Steps::default(), mailbox, told: Vec::new(), is_awaited: false, is_held: false }
    }

    pub fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// None: it has no room now, or JavaScript waits for that and comes first.
    pub fn claim(&mut self, handle: u32, size: usize) -> Option<Claim> {
        if self.is_held || !self.ring.resume() {
            return None;
        }
        let lead = self.steps.place_of(handle, size).map_or(0, |place| self.ring.lead_for(size, place));
        let fits = lead + size <= payload_size_max(self.ring.memory().capacity() as usize);
        let claim = self.ring.claim(if fits { lead + size } else { size });
        if claim.is_err() {
            // Who waits for room does so by JavaScript's writer.
            self.ring.stop_waiting();
        }
        claim.ok()
    }

    pub fn abort(&mut self, claim: Claim) {
        self.ring.abort(claim);
    }

    /// The batch goes to the end of its claim.
    pub fn publish(&mut self, claim: Claim, batch: Masked, handle: u32, ticket: u64) -> Sent {
        let lead = claim.payload().size() - batch.size();
        claim.payload().cut(lead, batch.size()).change(|slot| copy_to_cold(batch, slot));
        self.is_awaited |= self.ring.publish(claim, handle, flags_of_lead(lead), ticket);
        self.steps.send(handle, batch.size())
    }
}

/// A slot was last touched a whole ring ago. Left to itself the processor asks for too little of it at a time, and begins anew with each page.
fn copy_to_cold(batch: Masked, slot: &mut [u8]) {
    const STRIDE: usize = 512;
    const AHEAD: usize = 2048;
    let size = slot.len();
    let stride_at = |at: usize| at.min(size)..(at + STRIDE).min(size);
    for at in (0..size).step_by(STRIDE) {
        prefetch(&slot[stride_at(at + AHEAD)]);
        batch.cut(stride_at(at)).copy_to(&mut slot[at..]);
    }
}

pub struct Links {
    /// The shard of this thread.
    pub own: u32,
    by_shard: Vec<Link>,
}

impl Links {
    #[must_use]
    pub fn new(own: u32, by_shard: Vec<Link>) -> Self {
        Self { own, by_shard }
    }

    pub fn to(&mut self, shard: u32) -> &mut Link {
        &mut self.by_shard[shard as usize]
    }

    /// JavaScript waits for nothing on any of them: what is plain can be expected to be begun here.
    #[must_use]
    pub fn are_free(&self) -> bool {
        self.by_shard.iter().all(|link| !link.is_held && !link.ring.is_awaited())
    }

    /// What others have told since the last call. `told` is empty.
    pub fn take(&self, told: &mut Vec<Told>) {
        self.by_shard[self.own as usize].mailbox.take(told);
    }

    /// For the thread that asked.
    pub fn tell(&mut self, told: Told) {
        self.to(asker_of(told.ticket)).told.push(told);
    }

    pub fn wake_own(&mut self) {
        self.by_shard[self.own as usize].mailbox.doorbell().ring();
    }

    /// Once for all that was written and told since the last time: each wake-up of another thread costs more than a batch.
    pub fn wake_others(&mut self) {
        for (link, shard) in self.by_shard.iter_mut().zip(0..) {
            let is_awaited = std::mem::take(&mut link.is_awaited) && shard != self.own;
            if !link.told.is_empty() {
                link.mailbox.put(&mut link.told);
            } else if is_awaited {
                link.mailbox.doorbell().ring();
            }
        }
    }
}
