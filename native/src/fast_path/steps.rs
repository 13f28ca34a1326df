//! Where within a block the next batch of a partition will begin in its segment, as far as one thread can tell.
//!
//! A large batch that begins at the same place within a block of its ring is *in step*: the device reads its whole blocks where they lie, and
//! only its edges are copied. It is a guess, and a wrong one costs that copy and nothing else: who writes a segment looks at addresses.
//! docs/decisions/0042-large-batches-lie-in-step.md

use crate::io::BLOCK_SIZE;

/// A lead is up to a block more in ring and journal: for smaller batches that is more than the copy is worth.
const SIZE_MIN: usize = 48 << 10;
/// Partitions of one shard that are followed, by the rest of their handles: the last one to have a large batch has the place.
const STEPS_COUNT: usize = 256;

/// Counts that wrap, as a block's size divides their range.
#[derive(Clone, Copy, Default)]
struct Step {
    handle: u32,
    /// Bytes that this thread has sent.
    sent: u16,
    /// What the segment has beside them: by other writers, less what was refused or lies in segments before it.
    beside: u16,
}

/// How much was sent with a batch. To be given back with the place where it ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sent(u16);

/// Lives on: the thread that sends, one for each shard.
pub struct Steps([Step; STEPS_COUNT]);

impl Default for Steps {
    fn default() -> Self {
        Self([Step::default(); STEPS_COUNT])
    }
}

impl Steps {
    /// Where within a block the next batch should begin. None: it is too small for that to matter.
    pub fn place_of(&self, handle: u32, size: usize) -> Option<usize> {
        let step = self.0[handle as usize % STEPS_COUNT];
        (size >= SIZE_MIN).then(|| usize::from(step.sent.wrapping_add(step.beside)) % BLOCK_SIZE)
    }

    pub fn send(&mut self, handle: u32, size: usize) -> Sent {
        let step = &mut self.0[handle as usize % STEPS_COUNT];
        if size >= SIZE_MIN {
            step.handle = handle;
        }
        if step.handle == handle {
            step.sent = step.sent.wrapping_add(size as u16);
        }
        Sent(step.sent)
    }

    /// That batch ends at this position of its segment. Those that were sent behind it may still be under way.
    pub fn ended(&mut self, handle: u32, Sent(sent): Sent, position: u64) {
        let step = &mut self.0[handle as usize % STEPS_COUNT];
        if step.handle == handle {
            step.beside = (position as u16).wrapping_sub(sent);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_guess_is_mended_once_however_many_batches_tell_of_it() {
        let mut steps = Steps::default();
        let size = SIZE_MIN + 1001;
        let under_way: Vec<Sent> = (0..5).map(|_| steps.send(7, size)).collect();
        for (sent, count) in under_way.into_iter().zip(1..) {
            steps.ended(7, sent, (777 + count * size) as u64);
            assert_eq!(steps.place_of(7, size), Some((777 + 5 * size) % BLOCK_SIZE));
        }
        assert_eq!(steps.place_of(8, size), Some(0));
        assert_eq!(steps.place_of(7, SIZE_MIN - 1), None);
    }

    #[test]
    fn small_batches_of_a_partition_with_the_same_place_disturb_nobody() {
        let (mut steps, other) = (Steps::default(), 7 + STEPS_COUNT as u32);
        steps.send(7, SIZE_MIN + 5);
        let sent = steps.send(other, 100);
        steps.ended(other, sent, 100);
        assert_eq!(steps.place_of(7, SIZE_MIN), Some(5));
    }
}
