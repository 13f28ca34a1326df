//! Records which connections have a Fetch request that waits for new records, and in which partitions, like Kafka's fetch
//! purgatory. When a partition changes, `take` returns the connections whose fetches must be tried again.

use super::tails::PartitionKey;
use crate::net::ConnectionNumber;
use rustc_hash::{FxHashMap, FxHashSet};

/// A connection stays registered after its fetch has been answered, until the partition changes or the connection is removed. Its
/// next fetch usually waits for the same idle partitions, and then need not register again.
#[derive(Default)]
pub struct DelayedFetches {
    by_partition: FxHashMap<PartitionKey, Vec<ConnectionNumber>>,
    by_connection: FxHashMap<ConnectionNumber, FxHashSet<PartitionKey>>,
}

impl DelayedFetches {
    pub fn add(&mut self, connection: ConnectionNumber, partitions: impl Iterator<Item = PartitionKey>) {
        let awaited = self.by_connection.entry(connection).or_default();
        for key in partitions.filter(|key| awaited.insert(*key)) {
            self.by_partition.entry(key).or_default().push(connection);
        }
    }

    /// Removes and returns the connections that wait for the partition.
    pub fn take(&mut self, key: PartitionKey) -> Vec<ConnectionNumber> {
        let connections = self.by_partition.remove(&key).unwrap_or_default();
        for connection in &connections {
            self.by_connection.get_mut(connection).expect("both maps hold the same pairs").remove(&key);
        }
        connections
    }

    pub fn remove_connection(&mut self, connection: ConnectionNumber) {
        for key in self.by_connection.remove(&connection).unwrap_or_default() {
            self.by_partition.get_mut(&key).expect("both maps hold the same pairs").retain(|other| *other != connection);
        }
    }
}
