//! Plans the single vectored write of a group commit: which memory follows the header blocks, and in what order.
//!
//! Batches that are adjacent in a ring form a run. The whole blocks inside a run are written directly from ring memory. If
//! its first or last block also holds unrelated bytes, that edge block is copied into the write's own buffer, so that the
//! device never reads memory that a thread may still be filling or stamping (durability.md rule 1).
//!
//! ```text
//!   ring memory   ....|..xxxxxxx|xxxxxxxxx|xxxx.....|       | = block boundary, x = batches of this write
//!   written as         [ copy  ][ in place ][ copy  ]       offsets within a block are preserved
//! ```
//!
//! A *group commit* writes many batches to the write-ahead journal at once, with direct I/O, which takes only whole aligned
//! blocks. The batches lie in a *ring*: a circular buffer in shared memory, in which each has a *slot* with a small header. Other
//! threads may be filling the neighboring slots, and the store *stamps* a batch there by writing its offset into it.

use crate::io::{AlignedBuffer, BLOCK_SIZE, SharedSlice};

/// Batches further apart than this start a new run. Adjacent batches are separated only by a slot header and slot padding.
const NEIGHBOUR_GAP: usize = 64;

/// A contiguous memory range that holds adjacent batches of one journal write.
#[derive(Debug)]
struct AdjacentBatches(SharedSlice);

impl AdjacentBatches {
    fn address(&self) -> usize {
        self.0.address()
    }

    fn end(&self) -> usize {
        self.address() + self.0.size()
    }

    fn block_count(&self) -> usize {
        self.end().div_ceil(BLOCK_SIZE) - self.address() / BLOCK_SIZE
    }

    /// Whether `next`, at a higher address, belongs to the same run.
    fn reaches(&self, next: &Self) -> bool {
        self.0.is_same_memory(&next.0) && next.address() >= self.end() && next.address() - self.end() <= NEIGHBOUR_GAP
    }
}

/// Collects the payloads of one journal write. They are added in entry order, which can differ from memory order: batches
/// that had to wait are appended partition by partition, but lie in the ring in arrival order.
#[derive(Default)]
pub struct Gather {
    /// Sorted by address.
    runs: Vec<AdjacentBatches>,
    /// Index of the last payload's run, which the next payload usually extends.
    last: usize,
    /// The payloads, in entry order.
    payloads: Vec<SharedSlice>,
    payload_size: usize,
    block_count: usize,
}

impl Gather {
    pub fn add(&mut self, payload: SharedSlice) {
        self.payload_size += payload.size();
        let at = self.insertion_index(payload.address());
        let run = AdjacentBatches(payload.clone());
        self.payloads.push(payload);
        if at > 0 && self.runs[at - 1].reaches(&run) {
            self.last = at - 1;
            self.join(&run);
        } else {
            self.block_count += run.block_count();
            self.runs.insert(at, run);
            self.last = at;
        }
        if self.runs.get(self.last + 1).is_some_and(|above| self.runs[self.last].reaches(above)) {
            let above = self.runs.remove(self.last + 1);
            self.block_count -= above.block_count();
            self.join(&above);
        }
    }

    /// Number of runs that start below `address`.
    fn insertion_index(&self, address: usize) -> usize {
        let is_above = |at: usize| self.runs.get(at).is_none_or(|run| run.address() > address);
        match self.runs.get(self.last) {
            Some(last) if last.address() < address && is_above(self.last + 1) => self.last + 1,
            _ => self.runs.partition_point(|run| run.address() < address),
        }
    }

    /// Extends the last payload's run with the run directly above it.
    fn join(&mut self, above: &AdjacentBatches) {
        let run = &mut self.runs[self.last];
        self.block_count -= run.block_count();
        run.0.extend_over(&above.0);
        self.block_count += run.block_count();
    }

    /// The payloads, in entry order.
    #[must_use]
    pub fn payloads(&self) -> &[SharedSlice] {
        &self.payloads
    }

    /// An upper bound on the number of I/O slices in the plan, excluding the header's.
    #[must_use]
    pub fn slice_count_max(&self) -> usize {
        self.runs.len() * 3
    }

    /// Total size of the payloads in bytes.
    #[must_use]
    pub fn payload_size(&self) -> usize {
        self.payload_size
    }

    /// Bytes written after the header blocks, including edge blocks.
    #[must_use]
    pub fn size(&self) -> usize {
        self.block_count * BLOCK_SIZE
    }

    /// Number of blocks that the edge copies need in the write's own buffer.
    #[must_use]
    pub fn edge_block_count(&self) -> usize {
        self.runs.iter().map(|run| split(run).copied_blocks()).sum()
    }

    /// Copies the edge blocks into `buffer`, starting at `edges_at`, and appends to `slices` the slices to write after the
    /// header blocks, in order and each a whole number of blocks. Returns each payload's position relative to the start of
    /// the write.
    pub fn plan(
        &self,
        header_size: usize,
        buffer: &mut AlignedBuffer,
        edges_at: usize,
        slices: &mut Vec<SharedSlice>,
    ) -> Vec<u32> {
        let mut run_positions = Vec::with_capacity(self.runs.len());
        let mut position = header_size;
        let mut edge = edges_at;
        for run in &self.runs {
            run_positions.push(position + run.address() % BLOCK_SIZE);
            let before = slices.len();
            edge = place_run(run, buffer, edge, slices);
            position += slices[before..].iter().map(|slice| slice.size()).sum::<usize>();
        }
        self.payload_positions(&run_positions)
    }

    /// The alternative to `plan` for small writes: copies the payloads back to back into `out`, the write's entire memory,
    /// from `at` on.
    pub fn pack(&self, at: usize, out: &mut [u8]) -> Vec<u32> {
        let mut end = at;
        let place = |payload: &SharedSlice| {
            let position = end;
            end += payload.size();
            out[position..end].copy_from_slice(payload.bytes());
            position as u32
        };
        let positions = self.payloads.iter().map(place).collect();
        out[end..].fill(0);
        positions
    }

    fn payload_positions(&self, run_positions: &[usize]) -> Vec<u32> {
        let mut at = 0;
        let position_of = |payload: &SharedSlice| {
            let address = payload.address();
            let is_inside = self.runs[at].address() <= address && address < self.runs[at].end();
            if !is_inside {
                at = self.runs.partition_point(|run| run.address() <= address) - 1;
            }
            (run_positions[at] + address - self.runs[at].address()) as u32
        };
        self.payloads.iter().map(position_of).collect()
    }
}

/// How a run divides at block boundaries: bytes copied at the front, bytes written in place, and bytes copied at the back.
struct Split {
    front: usize,
    middle: usize,
    back: usize,
}

impl Split {
    fn copied_blocks(&self) -> usize {
        usize::from(self.front > 0) + usize::from(self.back > 0)
    }
}

fn split(run: &AdjacentBatches) -> Split {
    let in_block = run.address() % BLOCK_SIZE;
    let front = if in_block == 0 { 0 } else { (BLOCK_SIZE - in_block).min(run.0.size()) };
    let middle = (run.0.size() - front) / BLOCK_SIZE * BLOCK_SIZE;
    Split { front, middle, back: run.0.size() - front - middle }
}

/// Appends the slices of one run. Returns the buffer position for the next edge block.
fn place_run(run: &AdjacentBatches, buffer: &mut AlignedBuffer, edge: usize, slices: &mut Vec<SharedSlice>) -> usize {
    let split = split(run);
    let memory = run.0.bytes();
    let mut edge = edge;
    if split.front > 0 {
        slices.push(copy_edge(&memory[..split.front], run.address() % BLOCK_SIZE, buffer, edge));
        edge += BLOCK_SIZE;
    }
    if split.middle > 0 {
        slices.push(run.0.sub_slice(split.front, split.middle));
    }
    if split.back > 0 {
        slices.push(copy_edge(&memory[split.front + split.middle..], 0, buffer, edge));
        edge += BLOCK_SIZE;
    }
    edge
}

fn copy_edge(bytes: &[u8], in_block: usize, buffer: &mut AlignedBuffer, edge: usize) -> SharedSlice {
    let block = &mut buffer.bytes_mut()[edge..edge + BLOCK_SIZE];
    block.fill(0);
    block[in_block..in_block + bytes.len()].copy_from_slice(bytes);
    buffer.io_slice(edge, BLOCK_SIZE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn assemble(slices: &[SharedSlice]) -> Vec<u8> {
        slices.iter().flat_map(|slice| slice.bytes().to_vec()).collect()
    }

    /// Lays out payloads of these sizes next to each other as in a ring, some preceded by unrelated bytes.
    fn lay_out(sizes: &[(usize, bool)], memory: &mut AlignedBuffer) -> Vec<SharedSlice> {
        let mut at = 32;
        let mut payloads = Vec::new();
        for (index, (size, jump)) in sizes.iter().enumerate() {
            at += if *jump { 5000 } else { 0 };
            memory.bytes_mut()[at..at + size].fill(index as u8 + 1);
            payloads.push(memory.io_slice(at, *size));
            at = (at + size).next_multiple_of(32) + 32;
        }
        payloads
    }

    #[test]
    fn adjacent_payloads_form_one_run_in_any_insertion_order() {
        let mut memory = AlignedBuffer::new(64 << 10);
        let payloads = lay_out(&[(300, false); 64], &mut memory);
        let mut gather = Gather::default();
        for first in 0..8 {
            payloads.iter().skip(first).step_by(8).for_each(|payload| gather.add(payload.clone()));
        }
        // 64 slots of 352 bytes, one after the other.
        assert_eq!(gather.size(), (64usize * 352).div_ceil(BLOCK_SIZE) * BLOCK_SIZE);
        assert_eq!(gather.slice_count_max(), 3);
    }

    proptest! {
        #[test]
        fn payloads_land_at_their_planned_positions_and_no_unrelated_bytes_are_written(
            sizes in prop::collection::vec((1usize..20_000, prop::bool::ANY), 1..40),
            order in prop::collection::vec(0usize..1000, 40),
        ) {
            let mut memory = AlignedBuffer::new(64 * 20_100 + 40 * 9000);
            memory.bytes_mut().fill(0xee);
            let laid_out = lay_out(&sizes, &mut memory);
            let mut entry_order: Vec<usize> = (0..laid_out.len()).collect();
            entry_order.sort_by_key(|index| order[*index]);
            let payloads: Vec<SharedSlice> = entry_order.into_iter().map(|index| laid_out[index].clone()).collect();
            let mut gather = Gather::default();
            payloads.iter().for_each(|payload| gather.add(payload.clone()));
            let mut in_order = Gather::default();
            laid_out.iter().for_each(|payload| in_order.add(payload.clone()));
            prop_assert_eq!(gather.size(), in_order.size());
            let mut packed = vec![0x11; 100 + gather.payload_size() + 7];
            let packed_positions = gather.pack(100, &mut packed);
            prop_assert!(packed[..100].iter().all(|byte| *byte == 0x11) && packed.ends_with(&[0; 7]));
            let mut buffer = AlignedBuffer::new(gather.edge_block_count() * BLOCK_SIZE);
            let mut slices = Vec::new();
            let positions = gather.plan(BLOCK_SIZE, &mut buffer, 0, &mut slices);
            let bytes = assemble(&slices);
            prop_assert_eq!(bytes.len(), gather.size());
            prop_assert!(slices.len() <= gather.slice_count_max());
            for (payload, position) in payloads.iter().zip(&packed_positions) {
                let from = *position as usize;
                prop_assert_eq!(&packed[from..from + payload.size()], payload.bytes());
            }
            for (payload, position) in payloads.iter().zip(&positions) {
                let from = *position as usize - BLOCK_SIZE;
                prop_assert_eq!(&bytes[from..from + payload.size()], payload.bytes());
            }
            // Unrelated bytes (0xee) may appear only between adjacent payloads, and never more than `NEIGHBOUR_GAP` in a row.
            let longest = bytes.split(|byte| *byte != 0xee).map(<[u8]>::len).max().unwrap_or(0);
            prop_assert!(longest <= NEIGHBOUR_GAP, "{} unrelated bytes", longest);
            for slice in &slices {
                prop_assert_eq!(slice.address() % BLOCK_SIZE, 0);
                prop_assert_eq!(slice.size() % BLOCK_SIZE, 0);
            }
        }
    }
}
