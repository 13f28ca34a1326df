//! Streaming batch verification for read-ahead. It applies the same checks as `valid_prefix`, but to data that arrives in
//! chunks of any size, and runs on the thread that reads the data.

use crate::io::Verifier;
use crate::protocol::records::batch::{BatchHeader, ATTRIBUTES_AT, HEADER_SIZE};
use crate::protocol::records::crc32c::Crc32c;
use crate::storage::log::leader_epochs::LeaderEpochs;
use crate::storage::log::verified::{BatchStart, VerifiedRange, MARK_SPACING};
use crate::storage::types::{BatchOffsets, FilePosition, Offset};

#[derive(Debug)]
pub(super) struct BatchVerifier {
    epochs: LeaderEpochs,
    /// Batches that end after this position are not verified.
    until: FilePosition,
    /// The start position, followed by ends of verified batches at regular intervals.
    marks: Vec<BatchStart>,
    /// The end of the last verified batch.
    end: BatchStart,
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
    pub fn new(from: BatchStart, until: FilePosition, epochs: LeaderEpochs) -> Self {
        Self { epochs, until, marks: vec![from], end: from, state: ParseState::START }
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

    fn state_after_header(&self, bytes: &[u8; HEADER_SIZE]) -> ParseState {
        let fits = |header: &BatchHeader| self.end.position + u64::from(header.size) <= self.until;
        let is_wanted =
            |header: &BatchHeader| has_expected_offset_and_epoch(header, self.end.offset, &self.epochs) && fits(header);
        let Some(header) = BatchHeader::parse(bytes).ok().filter(is_wanted) else { return ParseState::Rejected };
        let mut crc = Box::<Crc32c>::default();
        crc.update(&bytes[ATTRIBUTES_AT..]);
        ParseState::Records { header, crc, left: header.size as usize - HEADER_SIZE }
    }

    fn accept(&mut self, header: &BatchHeader) {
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

/// Checks the two fields that the CRC does not cover (rule 16). The base offset must follow the previous batch, and the
/// leader epoch must match the epoch cache.
pub(super) fn has_expected_offset_and_epoch(header: &BatchHeader, offset: Offset, epochs: &LeaderEpochs) -> bool {
    header.base() == offset && epochs.epoch_of(header.base_offset).is_none_or(|epoch| epoch == header.leader_epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::records::build::BatchBuilder;
    use crate::storage::read::file_read::valid_prefix;
    use proptest::prelude::*;
    use proptest::sample::Index;

    const FROM: BatchStart = BatchStart { offset: Offset(700), position: FilePosition(12_345) };

    fn log_of(sizes: &[usize]) -> (Vec<u8>, LeaderEpochs) {
        let mut epochs = LeaderEpochs::new();
        epochs.assign(3, 0).expect("the first epoch is always accepted");
        let batch = |(size, offset)| BatchBuilder::new().base_offset(offset).leader_epoch(3).value(&vec![9; size]).finish();
        (sizes.iter().copied().zip(FROM.offset.signed()..).flat_map(batch).collect(), epochs)
    }

    proptest! {
        /// Corruption is injected into headers as often as into records.
        #[test]
        fn verifies_the_same_prefix_as_a_read_for_any_chunk_size(
            sizes in proptest::collection::vec(prop_oneof![0..20usize, 0..40_000usize], 1..12),
            slice_size in prop_oneof![1..70usize, 1..100_000usize],
            damage in proptest::option::of((any::<Index>(), prop_oneof![0..HEADER_SIZE, 0..40_000usize], 0..8u8)),
            end in proptest::option::of(any::<Index>()),
        ) {
            let (mut log, epochs) = log_of(&sizes);
            if let Some((batch, at, bit)) = damage {
                let at = (log_of(&sizes[..batch.index(sizes.len())]).0.len() + at) % log.len();
                log[at] ^= 1 << bit;
            }
            log.truncate(end.map_or(log.len(), |end| end.index(log.len())));
            let mut verifier = BatchVerifier::new(FROM, FROM.position + log.len() as u64, epochs.clone());
            log.chunks(slice_size).all(|slice| verifier.verify(slice));

            let (size, next) = valid_prefix(&log, FROM.offset, Offset::MAX, &epochs);
            let mut at = FROM;
            for range in verifier.verified_ranges() {
                let bytes = &log[(at.position - FROM.position) as usize..][..range.size()];
                prop_assert_eq!(range.from, at);
                prop_assert_eq!(valid_prefix(bytes, at.offset, Offset::MAX, &epochs), (range.size(), range.to.offset));
                prop_assert!(range.size() < MARK_SPACING as usize + 41_000);
                at = range.to;
            }
            prop_assert_eq!(at, BatchStart { offset: next, position: FROM.position + size as u64 });
        }
    }

    #[test]
    fn stops_after_the_header_of_a_batch_that_ends_past_the_limit() {
        let (log, epochs) = log_of(&[30_000]);
        assert!(!BatchVerifier::new(FROM, FROM.position + 20_000, epochs).verify(&log[..HEADER_SIZE]));
    }
}
