//! A shard's partitions, indexed by handle. Handles are never reused, because a stale handle would write to another topic.

use crate::storage::log::partition::Partition;

/// A deleted partition leaves only a null pointer behind, so a shard can keep creating and deleting partitions indefinitely.
#[derive(Default)]
pub(super) struct Partitions {
    slots: Vec<Option<Box<Partition>>>,
}

impl Partitions {
    pub fn add(&mut self, partition: Partition) -> u32 {
        self.slots.push(Some(Box::new(partition)));
        self.slots.len() as u32 - 1
    }

    pub fn get(&self, handle: u32) -> Option<&Partition> {
        self.slots.get(handle as usize)?.as_deref()
    }

    pub fn get_mut(&mut self, handle: u32) -> Option<&mut Partition> {
        self.slots.get_mut(handle as usize)?.as_deref_mut()
    }

    /// The partition of a handle that the caller knows to be valid. Panics otherwise.
    pub fn live(&mut self, handle: u32) -> &mut Partition {
        self.get_mut(handle).expect("the partition handle must be valid")
    }

    /// Removes and returns the partition. Panics if the handle is not valid.
    pub fn take(&mut self, handle: u32) -> Partition {
        *self.slots[handle as usize].take().expect("the partition handle must be valid")
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &Partition)> {
        self.slots.iter().enumerate().filter_map(|(handle, slot)| Some((handle as u32, slot.as_deref()?)))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (u32, &mut Partition)> {
        self.slots.iter_mut().enumerate().filter_map(|(handle, slot)| Some((handle as u32, slot.as_deref_mut()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::log::config::LogConfig;
    use crate::storage::types::PartitionId;

    #[test]
    fn a_removed_partition_costs_one_word_and_its_handle_is_never_reused() {
        let mut partitions = Partitions::default();
        let fresh = || Partition::new(PartitionId::default(), LogConfig::default(), 0);
        for handle in 0..100 {
            assert_eq!(partitions.add(fresh()), handle);
            partitions.take(handle);
        }
        assert!(partitions.get(3).is_none() && partitions.iter().next().is_none());
        assert_eq!(size_of_val(partitions.slots.as_slice()), 100 * size_of::<usize>());
    }
}
