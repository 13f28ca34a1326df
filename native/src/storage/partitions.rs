//! A shard's partitions, indexed by handle. Handles are never reused, because a stale handle would write to another topic.

use super::StoreError;
use super::handle_set::HandleSet;
use crate::storage::log::config::LogConfig;
use crate::storage::log::open_files::FileKey;
use crate::storage::log::partition::Partition;
use crate::storage::types::{Generation, Offset, PartitionId};
use std::collections::HashMap;

/// A deleted partition leaves only a null pointer behind, so a shard can keep creating and deleting partitions indefinitely.
#[derive(Default)]
pub struct Partitions {
    slots: Vec<Option<Box<Partition>>>,
    by_id: HashMap<PartitionId, u32>,
    /// Every partition that was added, removed or borrowed mutably, so that no change can go unpublished.
    changed: HandleSet,
}

impl Partitions {
    pub fn add(&mut self, mut partition: Partition, now_ms: u64) -> u32 {
        partition.assert_offsets();
        let handle = self.slots.len() as u32;
        partition.log_mut().start_clock(now_ms);
        self.by_id.insert(partition.id(), handle);
        self.changed.insert(handle);
        self.slots.push(Some(Box::new(partition)));
        handle
    }

    pub fn handle(&self, id: &PartitionId) -> Option<u32> {
        self.by_id.get(id).copied()
    }

    pub fn handles(&self) -> impl Iterator<Item = u32> + '_ {
        self.iter().map(|(handle, _)| handle)
    }

    pub fn count(&self) -> usize {
        self.by_id.len()
    }

    /// The id of a partition whose handle the caller knows to be valid. Panics otherwise.
    pub fn id_of(&self, handle: u32) -> PartitionId {
        self.get(handle).expect("the partition handle must be valid").id()
    }

    pub fn get(&self, handle: u32) -> Option<&Partition> {
        self.slots.get(handle as usize)?.as_deref()
    }

    pub fn get_mut(&mut self, handle: u32) -> Option<&mut Partition> {
        let partition = self.slots.get_mut(handle as usize)?.as_deref_mut()?;
        self.changed.insert(handle);
        Some(partition)
    }

    /// The partition of a handle that the caller knows to be valid. Panics otherwise.
    pub fn live(&mut self, handle: u32) -> &mut Partition {
        self.get_mut(handle).expect("the partition handle must be valid")
    }

    /// Removes and returns the partition. Panics if the handle is not valid.
    pub fn take(&mut self, handle: u32) -> Partition {
        let partition = *self.slots[handle as usize].take().expect("the partition handle must be valid");
        self.changed.insert(handle);
        self.by_id.remove(&partition.id());
        partition
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &Partition)> {
        self.slots.iter().enumerate().filter_map(|(handle, slot)| Some((handle as u32, slot.as_deref()?)))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (u32, &mut Partition)> {
        let partitions =
            self.slots.iter_mut().enumerate().filter_map(|(handle, slot)| Some((handle as u32, slot.as_deref_mut()?)));
        partitions.inspect(|(handle, _)| self.changed.insert(*handle))
    }

    /// See `Store::take_changed_partitions`.
    pub fn take_changed(&mut self) -> impl Iterator<Item = u32> + '_ {
        self.changed.drain()
    }

    /// See `Store::configure`.
    pub fn configure(&mut self, partition: u32, config: LogConfig) -> Result<(), StoreError> {
        let served = self.get_mut(partition).filter(|state| !state.lifecycle().is_leaving());
        let state = served.ok_or(StoreError::UnknownPartition)?;
        state.log_mut().configure(config);
        Ok(())
    }

    /// The key of the segment that contains this offset, in the given generation of the log or else in the current one.
    pub fn key_of(&self, partition: u32, offset: Offset, generation: Option<Generation>) -> Option<FileKey> {
        let state = self.get(partition)?;
        Some(FileKey::of(partition, state.segment_at(offset, generation.unwrap_or(state.generation()))?))
    }

    /// See `Store::check_invariants`.
    pub fn check_invariants(&self) {
        for (handle, state) in self.iter() {
            assert_eq!(self.handle(&state.id()), Some(handle), "{:?} is not registered under its handle", state.id());
            state.check_invariants();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_partition_costs_one_word_and_its_handle_is_never_reused() {
        let mut partitions = Partitions::default();
        let fresh = || Partition::new(PartitionId::default(), LogConfig::default(), Default::default());
        for handle in 0..100 {
            assert_eq!(partitions.add(fresh(), 0), handle);
            partitions.take(handle);
        }
        assert!(partitions.get(3).is_none() && partitions.iter().next().is_none());
        assert_eq!(size_of_val(partitions.slots.as_slice()), 100 * size_of::<usize>());
    }
}
