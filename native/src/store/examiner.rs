//! Checks batches that come in pieces of any size, as `whole_prefix` does those that lie in one: on the thread that reads them for a scout.

use crate::codec::batch::{BatchHeader, ATTRIBUTES_AT, HEADER_SIZE};
use crate::codec::crc32c::Crc32c;
use crate::io::Examiner;
use crate::log::leader_epochs::LeaderEpochs;
use crate::log::verified::{BatchStart, Step, SPACING};

#[derive(Debug)]
pub(super) struct BatchExaminer {
    epochs: LeaderEpochs,
    /// A batch that ends behind this position is not looked at.
    until: u64,
    /// Ends of whole batches, one now and then, behind where it began.
    marks: Vec<BatchStart>,
    /// Behind the last whole batch.
    end: BatchStart,
    within: Within,
}

/// Of the batch at `end`.
#[derive(Debug)]
enum Within {
    Header {
        bytes: [u8; HEADER_SIZE],
        count: usize,
    },
    Records {
        header: BatchHeader,
        crc: Box<Crc32c>,
        left: usize,
    },
    /// It is damaged, out of its place, or ends too late.
    Refused,
}

impl Within {
    const START: Self = Self::Header { bytes: [0; HEADER_SIZE], count: 0 };
}

impl BatchExaminer {
    pub fn new(from: BatchStart, until: u64, epochs: LeaderEpochs) -> Self {
        Self { epochs, until, marks: vec![from], end: from, within: Within::START }
    }

    /// All that was whole, in order.
    pub fn steps(&self) -> Vec<Step> {
        let ends = self.marks[1..].iter().chain([&self.end]);
        self.marks.iter().zip(ends).filter(|(from, to)| from != to).map(|(from, to)| Step { from: *from, to: *to }).collect()
    }

    fn behind_header(&self, bytes: &[u8; HEADER_SIZE]) -> Within {
        let fits = |header: &BatchHeader| self.end.position + u64::from(header.size) <= self.until;
        let is_wanted = |header: &BatchHeader| is_in_place(header, self.end.offset, &self.epochs) && fits(header);
        let Some(header) = BatchHeader::parse(bytes).ok().filter(is_wanted) else { return Within::Refused };
        let mut crc = Box::<Crc32c>::default();
        crc.update(&bytes[ATTRIBUTES_AT..]);
        Within::Records { header, crc, left: header.size as usize - HEADER_SIZE }
    }

    fn pass(&mut self, header: &BatchHeader) {
        self.end = BatchStart { offset: header.next_offset() as u64, position: self.end.position + u64::from(header.size) };
        if self.marks.last().is_some_and(|mark| self.end.position - mark.position >= SPACING) {
            self.marks.push(self.end);
        }
    }
}

impl Examiner for BatchExaminer {
    fn see(&mut self, mut rest: &[u8]) -> bool {
        loop {
            match &mut self.within {
                Within::Header { bytes, count } => {
                    let taken = take(&mut rest, HEADER_SIZE - *count);
                    bytes[*count..][..taken.len()].copy_from_slice(taken);
                    *count += taken.len();
                    if *count < HEADER_SIZE {
                        return true;
                    }
                    let bytes = *bytes;
                    self.within = self.behind_header(&bytes);
                }
                Within::Records { header, crc, left } => {
                    let taken = take(&mut rest, *left);
                    crc.update(taken);
                    *left -= taken.len();
                    if *left > 0 {
                        return true;
                    }
                    let (header, is_whole) = (*header, crc.value() == header.crc);
                    self.within = if is_whole { Within::START } else { Within::Refused };
                    if is_whole {
                        self.pass(&header);
                    }
                }
                Within::Refused => return false,
            }
        }
    }
}

fn take<'bytes>(rest: &mut &'bytes [u8], size_max: usize) -> &'bytes [u8] {
    let (taken, behind) = rest.split_at(size_max.min(rest.len()));
    *rest = behind;
    taken
}

/// The CRC covers neither offset nor leader epoch (rule 16): the one stands behind its predecessor, the other in the history.
pub(super) fn is_in_place(header: &BatchHeader, offset: u64, epochs: &LeaderEpochs) -> bool {
    header.base_offset as u64 == offset && epochs.epoch_of(header.base_offset).is_none_or(|epoch| epoch == header.leader_epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::build::BatchBuilder;
    use crate::store::read::whole_prefix;
    use proptest::prelude::*;
    use proptest::sample::Index;

    const FROM: BatchStart = BatchStart { offset: 700, position: 12_345 };

    fn log_of(sizes: &[usize]) -> (Vec<u8>, LeaderEpochs) {
        let mut epochs = LeaderEpochs::new();
        epochs.assign(3, 0).expect("the first");
        let batch = |(size, offset)| BatchBuilder::new().base_offset(offset).leader_epoch(3).value(&vec![9; size]).finish();
        (sizes.iter().copied().zip(FROM.offset as i64..).flat_map(batch).collect(), epochs)
    }

    proptest! {
        /// Damage is in a header as often as in records.
        #[test]
        fn in_whatever_pieces_it_finds_whole_what_a_read_does(
            sizes in proptest::collection::vec(prop_oneof![0..20usize, 0..40_000usize], 1..12),
            piece_size in prop_oneof![1..70usize, 1..100_000usize],
            damage in proptest::option::of((any::<Index>(), prop_oneof![0..HEADER_SIZE, 0..40_000usize], 0..8u8)),
            end in proptest::option::of(any::<Index>()),
        ) {
            let (mut log, epochs) = log_of(&sizes);
            if let Some((batch, at, bit)) = damage {
                let at = (log_of(&sizes[..batch.index(sizes.len())]).0.len() + at) % log.len();
                log[at] ^= 1 << bit;
            }
            log.truncate(end.map_or(log.len(), |end| end.index(log.len())));
            let mut examiner = BatchExaminer::new(FROM, FROM.position + log.len() as u64, epochs.clone());
            log.chunks(piece_size).all(|piece| examiner.see(piece));

            let (size, next) = whole_prefix(&log, FROM.offset, u64::MAX, &epochs);
            let mut at = FROM;
            for step in examiner.steps() {
                let bytes = &log[(at.position - FROM.position) as usize..][..step.size()];
                prop_assert_eq!(step.from, at);
                prop_assert_eq!(whole_prefix(bytes, at.offset, u64::MAX, &epochs), (step.size(), step.to.offset));
                prop_assert!(step.size() < SPACING as usize + 41_000);
                at = step.to;
            }
            prop_assert_eq!(at, BatchStart { offset: next, position: FROM.position + size as u64 });
        }
    }

    #[test]
    fn of_a_batch_that_ends_too_late_it_wants_no_more_than_the_header() {
        let (log, epochs) = log_of(&[30_000]);
        assert!(!BatchExaminer::new(FROM, FROM.position + 20_000, epochs).see(&log[..HEADER_SIZE]));
    }
}
