//! The idempotent producers of one partition in memory, each with its latest batches. `ProducerState` looks them up by id to
//! check sequence numbers, and by age to evict them.
//!
//! Most producers of an old partition have left, so the layout favours size: one array of 56-byte rows and two sorted indexes of
//! 4-byte row numbers. A row holds a single batch itself. Only a producer with more batches has an allocation of its own.
//!
//! The table also tracks what must be stored. Idle producers are on disk in the partition's *file of producers* (`file.rs`), and
//! a write to that file is a *spill*. A producer that may differ from the file is *unsaved*. Each checkpoint stores a *snapshot*
//! of only the unsaved producers (`snapshot.rs`), in which a removed one is listed as a *tombstone*.
//!
//! A spill is asynchronous, and producers may write meanwhile. Say 7 and 8 are unsaved, and `begin_spill` marks both as spilled.
//! Producer 8 then appends a batch, which clears its mark. Once the write is durable, `end_spill` takes only 7 off the list of
//! unsaved producers.

use super::{BATCHES_RETAINED, BatchMetadata, Producer};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Deref, RangeInclusive};

/// The batches of one producer, oldest first.
#[derive(Clone, Debug)]
pub(super) enum Batches {
    One(BatchMetadata),
    Many(Vec<BatchMetadata>),
}

impl Deref for Batches {
    type Target = [BatchMetadata];

    fn deref(&self) -> &[BatchMetadata] {
        match self {
            Self::One(batch) => std::slice::from_ref(batch),
            Self::Many(batches) => batches,
        }
    }
}

impl Batches {
    pub fn push(&mut self, batch: BatchMetadata) {
        if let Self::One(first) = *self {
            *self = Self::Many(vec![first]);
        }
        if let Self::Many(batches) = self {
            if batches.len() == batches.capacity() {
                // Most producers write either one batch or very many to a partition.
                batches.reserve_exact(if batches.len() < BATCHES_RETAINED { BATCHES_RETAINED } else { 8 });
            }
            batches.push(batch);
        }
    }

    /// Keeps only the batches from index `from` to just before `to`, of which there must be at least one.
    pub fn keep(&mut self, from: usize, to: usize) {
        assert!(from < to, "a producer must keep at least one batch");
        if let Self::Many(batches) = self {
            batches.truncate(to);
            batches.drain(..from);
        }
    }

    pub fn shrink_to(&mut self, capacity: usize) {
        if let Self::Many(batches) = self {
            batches.shrink_to(capacity);
        }
    }

    /// The bytes outside the row, with the allocator's overhead and without spare capacity.
    fn heap_size(&self) -> usize {
        match self {
            Self::One(_) => 0,
            Self::Many(batches) => size_of_val(batches.as_slice()) + 16,
        }
    }
}

/// How a row relates to the file of producers. With this in the row, only a producer's first change after a spill has to update
/// the map `ProducerTable::unsaved`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Saved {
    /// No file has the producer, so its removal needs no tombstone.
    Never,
    /// The file may have another state of the producer.
    Outdated,
    /// The file has this state, or the latest spill does.
    Current,
}

#[derive(Clone, Debug, Default)]
pub(super) struct ProducerTable {
    rows: Vec<Producer>,
    /// Row numbers, ascending by producer id.
    by_id: VecDeque<u32>,
    /// Row numbers, ascending by the last offset of each producer's last batch.
    by_age: VecDeque<u32>,
    /// The id of every producer, present or removed, that may differ from the file. The value is true if the latest spill has
    /// its current state.
    unsaved: BTreeMap<i64, bool>,
    /// The sum of `Batches::heap_size` over the rows.
    heap_size: usize,
}

/// Tables are equal if they hold the same producers, however much of them is in a file.
impl PartialEq for ProducerTable {
    fn eq(&self, other: &Self) -> bool {
        let same = |(a, b): (&Producer, &Producer)| {
            (a.id, &*a.batches, a.last_write_ms, a.has_dropped_batches, a.coordinator_epoch)
                == (b.id, &*b.batches, b.last_write_ms, b.has_dropped_batches, b.coordinator_epoch)
        };
        self.len() == other.len() && self.oldest_first().zip(other.oldest_first()).all(same)
    }
}

impl Eq for ProducerTable {}

impl ProducerTable {
    /// Builds the table from a decoded snapshot. `rows` must ascend by id. `removed` are the ids of the snapshot's tombstones.
    pub fn restored(rows: Vec<Producer>, removed: impl Iterator<Item = i64>) -> Self {
        let by_id: VecDeque<u32> = (0..rows.len() as u32).collect();
        let mut by_age = by_id.clone();
        by_age.make_contiguous().sort_unstable_by_key(|row| rows[*row as usize].last_offset());
        let changed = rows.iter().filter(|producer| producer.saved != Saved::Current).map(|producer| producer.id);
        let unsaved = changed.chain(removed).map(|id| (id, false)).collect();
        let heap_size = rows.iter().map(|producer| producer.batches.heap_size()).sum();
        Self { rows, by_id, by_age, unsaved, heap_size }
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// An estimate of the bytes allocated.
    pub fn memory_size(&self) -> usize {
        let indexes = (self.by_id.capacity() + self.by_age.capacity()) * size_of::<u32>();
        // The nodes of a B-tree are about half full.
        self.rows.capacity() * size_of::<Producer>()
            + indexes
            + self.heap_size
            + self.unsaved.len() * 2 * size_of::<(i64, bool)>()
    }

    fn row(&self, row: u32) -> &Producer {
        &self.rows[row as usize]
    }

    fn id_position(&self, id: i64) -> Result<usize, usize> {
        self.by_id.binary_search_by_key(&id, |row| self.row(*row).id)
    }

    /// The number of producers in `by_age` whose last offset is lower.
    fn age_position(&self, last_offset: i64) -> usize {
        match self.by_age.back().map(|row| self.row(*row).last_offset()) {
            Some(latest) if last_offset < latest => self.by_age.partition_point(|row| self.row(*row).last_offset() < last_offset),
            Some(latest) if last_offset == latest => self.by_age.len() - 1,
            _ => self.by_age.len(),
        }
    }

    fn row_of(&self, id: i64) -> Option<u32> {
        self.id_position(id).ok().map(|at| self.by_id[at])
    }

    pub fn get(&self, id: i64) -> Option<&Producer> {
        self.row_of(id).map(|row| self.row(row))
    }

    /// All producers, starting with the one whose last batch has the lowest offset.
    pub fn oldest_first(&self) -> impl DoubleEndedIterator<Item = &Producer> {
        self.by_age.iter().map(|row| self.row(*row))
    }

    /// The producers whose ids are in the range, ascending by id.
    pub fn with_ids(&self, ids: RangeInclusive<i64>) -> impl ExactSizeIterator<Item = &Producer> {
        let from = self.by_id.partition_point(|row| self.row(*row).id < *ids.start());
        let to = self.by_id.partition_point(|row| self.row(*row).id <= *ids.end());
        self.by_id.range(from..to).map(|row| self.row(*row))
    }

    /// The producers that may differ from the file, ascending by id. A removed one is `None`.
    pub fn unsaved(&self) -> impl Iterator<Item = (i64, Option<&Producer>)> {
        self.unsaved.keys().map(|id| (*id, self.get(*id)))
    }

    pub fn insert(&mut self, mut producer: Producer) {
        let at = self.id_position(producer.id).expect_err("the producer must be new");
        if self.rows.len() == self.rows.capacity() {
            // Doubling would leave up to half of the memory unused.
            let more = self.rows.len() / 8 + 1;
            self.rows.reserve_exact(more);
            self.by_id.reserve_exact(more);
            self.by_age.reserve_exact(more);
        }
        producer.saved = if self.unsaved.insert(producer.id, false).is_some() { Saved::Outdated } else { Saved::Never };
        self.heap_size += producer.batches.heap_size();
        self.by_id.insert(at, self.rows.len() as u32);
        self.by_age.insert(self.age_position(producer.last_offset()), self.rows.len() as u32);
        self.rows.push(producer);
    }

    /// Changes a producer. Returns false if there is none with this id.
    pub fn update(&mut self, id: i64, change: impl FnOnce(&mut Producer)) -> bool {
        let Some(row) = self.row_of(id) else { return false };
        let at = self.age_position(self.row(row).last_offset());
        let producer = &mut self.rows[row as usize];
        let before = producer.last_offset();
        self.heap_size -= producer.batches.heap_size();
        change(producer);
        self.heap_size += producer.batches.heap_size();
        if producer.saved == Saved::Current {
            producer.saved = Saved::Outdated;
            self.unsaved.insert(id, false);
        }
        let after = producer.last_offset();
        if after != before {
            let moved = self.by_age.remove(at);
            debug_assert_eq!(moved, Some(row), "no two producers have the same last offset");
            self.by_age.insert(self.age_position(after), row);
        }
        true
    }

    pub fn remove(&mut self, id: i64) {
        let at = self.id_position(id).expect("the producer must be present");
        let row = self.by_id.remove(at).expect("the position was just found");
        self.by_age.remove(self.age_position(self.row(row).last_offset()));
        // The last row takes the place of the removed one.
        if let Some(last) = self.rows.last().filter(|last| last.id != id) {
            let (id_at, age_at) =
                (self.id_position(last.id).expect("every row is indexed"), self.age_position(last.last_offset()));
            (self.by_id[id_at], self.by_age[age_at]) = (row, row);
        }
        let removed = self.rows.swap_remove(row as usize);
        self.note_removed(&removed);
    }

    /// Removes any number of producers in linear time, and frees their memory.
    pub fn remove_all(&mut self, is_removed: impl Fn(&Producer) -> bool) {
        if !self.rows.iter().any(&is_removed) {
            return;
        }
        let mut new_numbers = Vec::with_capacity(self.rows.len());
        for producer in std::mem::take(&mut self.rows) {
            if is_removed(&producer) {
                new_numbers.push(None);
                self.note_removed(&producer);
            } else {
                new_numbers.push(Some(self.rows.len() as u32));
                self.rows.push(producer);
            }
        }
        self.rows.shrink_to_fit();
        for index in [&mut self.by_id, &mut self.by_age] {
            *index = index.iter().filter_map(|row| new_numbers[*row as usize]).collect();
            index.shrink_to_fit();
        }
    }

    fn note_removed(&mut self, producer: &Producer) {
        self.heap_size -= producer.batches.heap_size();
        if producer.saved == Saved::Never {
            self.unsaved.remove(&producer.id);
        } else {
            self.unsaved.insert(producer.id, false);
        }
    }

    /// Records that a spill has started, which writes the batches below `offset` of every unsaved producer. The producers stay on
    /// the unsaved list until `end_spill`, so nothing needs to be undone if the write fails.
    pub fn begin_spill(&mut self, offset: i64) {
        let mut unsaved = std::mem::take(&mut self.unsaved);
        for (id, is_spilled) in &mut unsaved {
            *is_spilled = self.row_of(*id).is_none_or(|row| {
                let producer = &mut self.rows[row as usize];
                // A producer can have more than the usual five batches while some are uncommitted, in case those are truncated.
                // The extra ones are dropped when a snapshot is taken, but that step visits only the unsaved list. So such a
                // producer must stay on the list, or it would keep them.
                let is_final = producer.last_offset() < offset && producer.batches.len() <= BATCHES_RETAINED;
                producer.saved = if is_final { Saved::Current } else { Saved::Outdated };
                producer.batches.shrink_to(if is_final { 0 } else { usize::MAX });
                is_final
            });
        }
        self.unsaved = unsaved;
    }

    /// Records that the latest spill is durable. The producers whose current state it has are no longer unsaved.
    pub fn end_spill(&mut self) {
        self.unsaved.retain(|_, is_spilled| !*is_spilled);
    }
}
