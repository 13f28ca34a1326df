//! Tracks transactions during one *pass* of log compaction. The pass removes the records of aborted transactions, and may remove
//! a marker only once its transaction has no records left. Every transaction that it meets has ended, because it stops at the
//! last stable offset. *Unfinished* only means that the pass has not reached the marker yet.

use crate::protocol::records::batch::BatchHeader;
use crate::storage::log::transactions::aborted::{AbortedEntry, AbortedList};
use std::collections::HashMap;

/// The offsets from an aborted transaction's first record up to its marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AbortedRange {
    pub producer_id: i64,
    pub first: i64,
    pub marker: i64,
}

pub struct Aborted {
    /// Sorted. The ranges of one producer do not overlap.
    ranges: Vec<AbortedRange>,
    /// The list is complete below this offset, so a pass must not go further.
    pub known_below: i64,
}

impl Aborted {
    pub fn new(mut ranges: Vec<AbortedRange>, known_below: i64) -> Self {
        ranges.sort_unstable();
        Self { ranges, known_below }
    }

    pub fn of(list: &AbortedList) -> Self {
        let range_of = |entry: &AbortedEntry| AbortedRange {
            producer_id: entry.producer_id,
            first: entry.first.signed(),
            marker: entry.marker.signed(),
        };
        Self::new(list.transactions.iter().map(range_of).collect(), list.until.signed())
    }

    /// Whether the batch holds records of an aborted transaction.
    pub fn covers(&self, header: &BatchHeader) -> bool {
        if !header.attributes.is_transactional() {
            return false;
        }
        let batch = (header.producer_id, header.base_offset);
        let earlier = &self.ranges[..self.ranges.partition_point(|range| (range.producer_id, range.first) <= batch)];
        earlier.last().is_some_and(|range| range.producer_id == header.producer_id && header.base_offset < range.marker)
    }
}

/// Says whether any of a transaction's records are left when the pass reaches its marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remains {
    Nothing,
    RemovedInThisPass,
    Records,
}

/// The transactions whose records the pass has seen and whose markers it has not. The store bounds their number.
#[derive(Default)]
pub struct Unfinished(HashMap<i64, Remains>);

impl Unfinished {
    pub fn on_records(&mut self, producer_id: i64, is_any_kept: bool) {
        let remains = self.0.entry(producer_id).or_insert(Remains::RemovedInThisPass);
        if is_any_kept {
            *remains = Remains::Records;
        }
    }

    pub fn on_marker(&mut self, producer_id: i64) -> Remains {
        self.0.remove(&producer_id).unwrap_or(Remains::Nothing)
    }
}
