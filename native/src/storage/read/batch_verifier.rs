//! Verifies the batches of a segment as read-ahead loads them, so that they can later be sent with `sendfile` unread. It checks
//! each batch's CRC, offsets and leader epoch, as `valid_prefix` in `file_read.rs` does. But it takes the data in chunks of any
//! size, and runs on the thread that reads them.
//!
//! "Rule N" refers to the numbered rules in docs/internals/durability.md.

use crate::io::Verifier;
use crate::protocol::records::batch::{ATTRIBUTES_AT, BatchHeader, HEADER_SIZE};
use crate::protocol::records::crc32c::Crc32c;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::partition::Partition;
use crate::storage::log::verified::{BatchStart, MARK_SPACING, VerifiedRange};
use crate::storage::types::{BatchOffsets, FilePosition, Offset};

#[derive(Debug)]
pub struct BatchVerifier {
    order: BatchOrder,
    /// Batches that end after this position are not verified.
    until: FilePosition,
    /// The start position, followed by ends of verified batches at regular intervals.
    marks: Vec<BatchStart>,
    /// The end of the last verified batch.
    end: BatchStart,
    /// The start of the last verified batch, if that follows a gap.
    after_gap: Option<BatchStart>,
    state: ParseState,
}

/// The parsing state of the batch that starts at `end`.
#[derive(Debug)]
enum ParseState {
    Header {
        bytes: [u8; HEADER_SIZE],
        count: usize,
    },
    Records {
        header: BatchHeader,
        crc: Box<Crc32c>,
        left: usize,
    },
    /// The batch is corrupt, has an unexpected offset or epoch, or ends after `until`.
    Rejected,
}

impl ParseState {
    const START: Self = Self::Header { bytes: [0; HEADER_SIZE], count: 0 };
}

impl BatchVerifier {
    pub fn new(from: BatchStart, until: FilePosition, order: BatchOrder) -> Self {
        Self { order, until, marks: vec![from], end: from, after_gap: None, state: ParseState::START }
    }

    /// The verified ranges, in order.
    pub fn verified_ranges(&self) -> Vec<VerifiedRange> {
        let ends = self.marks[1..].iter().chain([&self.end]);
        self.marks
            .iter()
            .zip(ends)
            .filter(|(from, to)| from != to)
            .map(|(from, to)| VerifiedRange { from: *from, to: *to })
            .collect()
    }

    fn state_after_header(&mut self, bytes: &[u8; HEADER_SIZE]) -> ParseState {
        let Ok(header) = BatchHeader::parse(bytes) else { return ParseState::Rejected };
        // The CRC does not cover the base offset. The previous batch followed a gap and this one overlaps it, so that gap was
        // probably a corrupt base offset. The previous batch no longer counts as verified.
        if let Some(suspect) = self.after_gap.filter(|_| header.base() < self.end.offset) {
            self.marks.retain(|mark| mark.position <= suspect.position);
            self.end = suspect;
            return ParseState::Rejected;
        }
        if !self.order.allows(&header, self.end.offset) || self.end.position + u64::from(header.size) > self.until {
            return ParseState::Rejected;
        }
        let mut crc = Box::<Crc32c>::default();
        crc.update(&bytes[ATTRIBUTES_AT..]);
        ParseState::Records { header, crc, left: header.size as usize - HEADER_SIZE }
    }

    fn accept(&mut self, header: &BatchHeader) {
        self.after_gap = (header.base() > self.end.offset).then_some(self.end);
        self.end = BatchStart { offset: header.next(), position: self.end.position + u64::from(header.size) };
        if self.marks.last().is_some_and(|mark| self.end.position - mark.position >= MARK_SPACING) {
            self.marks.push(self.end);
        }
    }
}

impl Verifier for BatchVerifier {
    fn verify(&mut self, mut rest: &[u8]) -> bool {
        loop {
            match &mut self.state {
                ParseState::Header { bytes, count } => {
                    let taken = take(&mut rest, HEADER_SIZE - *count);
                    bytes[*count..][..taken.len()].copy_from_slice(taken);
                    *count += taken.len();
                    if *count < HEADER_SIZE {
                        return true;
                    }
                    let bytes = *bytes;
                    self.state = self.state_after_header(&bytes);
                }
                ParseState::Records { header, crc, left } => {
                    let taken = take(&mut rest, *left);
                    crc.update(taken);
                    *left -= taken.len();
                    if *left > 0 {
                        return true;
                    }
                    let (header, is_valid) = (*header, crc.value() == header.crc);
                    self.state = if is_valid { ParseState::START } else { ParseState::Rejected };
                    if is_valid {
                        self.accept(&header);
                    }
                }
                ParseState::Rejected => return false,
            }
        }
    }
}

fn take<'bytes>(rest: &mut &'bytes [u8], size_max: usize) -> &'bytes [u8] {
    let (taken, remaining) = rest.split_at(size_max.min(rest.len()));
    *rest = remaining;
    taken
}

/// What a log requires of the two header fields that the CRC does not cover (rule 16).
#[derive(Clone, Debug)]
pub struct BatchOrder {
    epochs: LeaderEpochs,
    gaps_below: Offset,
}

impl BatchOrder {
    pub fn of(state: &Partition) -> Self {
        Self { epochs: state.epochs().clone(), gaps_below: state.compaction().progress.gaps_below }
    }

    /// Whether the batch may follow one that ends at `offset`. Its leader epoch must match the epoch cache, and there may be a
    /// gap only where compaction has been. A gap can also be a corrupt base offset, which shows when the next batch overlaps.
    pub fn allows(&self, header: &BatchHeader, offset: Offset) -> bool {
        let is_next = (offset..=offset.max(self.gaps_below)).contains(&header.base());
        is_next && self.epochs.epoch_of(header.base_offset).is_none_or(|epoch| epoch == header.leader_epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::build::BatchBuilder;
    use crate::storage::read::file_read::valid_prefix;
    use proptest::prelude::*;
    use proptest::sample::Index;

    const FROM: BatchStart = BatchStart { offset: Offset(700), position: FilePosition(12_345) };

    /// One batch per size, `step` offsets apart.
    fn log_of(sizes: &[usize], step: usize) -> (Vec<u8>, BatchOrder) {
        let mut epochs = LeaderEpochs::new();
        epochs.assign(3, 0).expect("the first epoch is always accepted");
        let gaps_below = Offset(if step > 1 { 1 << 20 } else { 0 });
        let batch = |(size, offset)| BatchBuilder::new().base_offset(offset).leader_epoch(3).value(&vec![9; size]).finish();
        (
            sizes.iter().copied().zip((FROM.offset.signed()..).step_by(step)).flat_map(batch).collect(),
            BatchOrder { epochs, gaps_below },
        )
    }

    proptest! {
        /// Corruption is injected into headers as often as into records.
        #[test]
        fn verifies_the_same_prefix_as_a_read_for_any_chunk_size(
            sizes in proptest::collection::vec(prop_oneof![0..20usize, 0..40_000usize], 1..12),
            slice_size in prop_oneof![1..70usize, 1..100_000usize],
            damage in proptest::option::of((any::<Index>(), prop_oneof![0..HEADER_SIZE, 0..40_000usize], 0..8u8)),
            end in proptest::option::of(any::<Index>()),
            step in prop_oneof![Just(1usize), 2..9usize],
        ) {
            let (mut log, order) = log_of(&sizes, step);
            if let Some((batch, at, bit)) = damage {
                let at = (log_of(&sizes[..batch.index(sizes.len())], step).0.len() + at) % log.len();
                log[at] ^= 1 << bit;
            }
            log.truncate(end.map_or(log.len(), |end| end.index(log.len())));
            let mut verifier = BatchVerifier::new(FROM, FROM.position + log.len() as u64, order.clone());
            log.chunks(slice_size).all(|slice| verifier.verify(slice));

            let (size, next) = valid_prefix(&log, FROM.offset, Offset::MAX, &order);
            let mut at = FROM;
            for range in verifier.verified_ranges() {
                let bytes = &log[(at.position - FROM.position) as usize..][..range.size()];
                prop_assert_eq!(range.from, at);
                prop_assert_eq!(valid_prefix(bytes, at.offset, Offset::MAX, &order), (range.size(), range.to.offset));
                prop_assert!(range.size() < MARK_SPACING as usize + 41_000);
                at = range.to;
            }
            prop_assert_eq!(at, BatchStart { offset: next, position: FROM.position + size as u64 });
        }
    }

    #[test]
    fn a_base_offset_that_was_raised_past_the_next_batch_is_not_taken_for_a_gap() {
        let (mut log, order) = log_of(&[10, 10, 10], 5);
        let size = log.len() / 3;
        assert_eq!(valid_prefix(&log, FROM.offset, Offset::MAX, &order), (3 * size, FROM.offset + 11));
        log[size + 6] ^= 4;
        assert_eq!(valid_prefix(&log, FROM.offset, Offset::MAX, &order), (size, FROM.offset + 1));
    }

    #[test]
    fn stops_after_the_header_of_a_batch_that_ends_past_the_limit() {
        let (log, order) = log_of(&[30_000], 1);
        assert!(!BatchVerifier::new(FROM, FROM.position + 20_000, order).verify(&log[..HEADER_SIZE]));
    }
}
